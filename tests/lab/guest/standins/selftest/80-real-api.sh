# The real kube-apiserver on k8s-dqlite.

if [ -z "${SELFTEST_KUBERNETES:-}" ]; then
    echo "skipped: SELFTEST_KUBERNETES is not set"
    return
fi
kube() { on "$1" k8s kubectl --request-timeout=20s "${@:2}"; }
# cached NODE NAME: the API server's cache, which only a watch feeds, has this Secret.
cached() { kube "$1" get --raw '/api/v1/namespaces/default/secrets?resourceVersion=0' | grep -q "\"$2\""; }

KUBERNETES=$SELFTEST_KUBERNETES check "two nodes with real API servers form a cluster" form
check "a key is written through the spare" put hatwo one 1
check "and replaced through the voter" put haone one 2
check "and read through the spare" test "$(api hatwo GET /kv/one)" = 2
check "a list in pages is the whole list" \
    test "$(kube hatwo get configmaps -A -o name --chunk-size=1)" = "$(kube haone get configmaps -A -o name || echo failed)"
check "kubectl creates a Secret" kube haone create secret generic watched
check "the other node's watch sees it" eventually 10 cached hatwo watched
check "a consistent list, which waits for the watch's progress, is answered" kube hatwo get namespaces

stop KILL haone k8s-dqlite
stop KILL hatwo k8s-dqlite
start haone k8s-dqlite
start hatwo k8s-dqlite
check "after a restart of the datastore kubectl deletes the Secret" eventually 30 kube haone delete secret watched
check "and the resumed watch sees that" eventually 30 not cached hatwo watched
