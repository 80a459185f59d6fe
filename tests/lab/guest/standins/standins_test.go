//go:build !k8sd && !etcd

package main

import (
	"reflect"
	"testing"

	"github.com/canonical/go-dqlite/v2"
)

func TestSnapshotNumbersAreKeptWithinWhatTheDatastoreAccepts(t *testing.T) {
	for _, c := range []struct{ threshold, trailing, wantThreshold, wantTrailing uint64 }{
		{512, 4096, 512, 4096},
		{0, 4096, 3072, 4096},
		{10, 4096, 384, 4096},
		{1000, 600, 600, 600},
		{384, 10, 10, 512},
	} {
		want := dqlite.SnapshotParams{Threshold: c.wantThreshold, Trailing: c.wantTrailing}
		if got := adjustSnapshot(c.threshold, c.trailing); got != want {
			t.Errorf("threshold %d, trailing %d: %+v, wanted %+v", c.threshold, c.trailing, got, want)
		}
	}
}

func TestWhatIsAskedOfK8sdIsTakenOutOfItsAnswer(t *testing.T) {
	for sentence, c := range map[string]struct {
		code int
		text string
		want string
		says string
	}{
		"an answer": {200, `{"type":"sync","status_code":200,"error":"","metadata":"a token"}`, "a token", ""},
		"an error":  {500, `{"type":"error","error":"no leader","metadata":null}`, "", "no leader"},
		"a node in no cluster": {
			503, `{"type":"error","error":"Database is not yet initialized","metadata":null}`, "", errNotInitialized.Error(),
		},
		"a database that still starts": {
			503, `{"type":"error","error":"Database is still starting","metadata":null}`, "", "Database is still starting",
		},
	} {
		var got, said string
		if err := unwrap(c.code, []byte(c.text), &got); err != nil {
			said = err.Error()
		}
		if got != c.want || said != c.says {
			t.Errorf("%s: got %q and %q, wanted %q and %q", sentence, got, said, c.want, c.says)
		}
	}
	if err := unwrap(200, []byte("<html>"), nil); err == nil {
		t.Error("something that is no answer was taken for one")
	}
}

func TestArgumentsFilesAreSplitAtBlanksAndUnquoted(t *testing.T) {
	got := parseArgs("--listen=\"unix:///a\"\n--storage-dir=/b --c\n")
	want := []string{"--listen=unix:///a", "--storage-dir=/b", "--c"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, wanted %q", got, want)
	}
}

func TestTheSnapAloneNamesEveryService(t *testing.T) {
	services, whole, err := chosenServices([]string{"k8s"})
	if err != nil || !whole || len(services) != len(allServices) {
		t.Errorf("got %q, %v, %v", services, whole, err)
	}
	for _, names := range [][]string{nil, {"lxd"}, {"k8s.nothing"}} {
		if _, _, err := chosenServices(names); err == nil {
			t.Errorf("%q was accepted", names)
		}
	}
}

func TestLowStorageMayOnlyDoNothing(t *testing.T) {
	if _, err := parseK8sDqliteFlags([]string{"--low-available-storage-action=handover"}); err == nil {
		t.Error("handover at low storage was accepted")
	}
	flags, err := parseK8sDqliteFlags([]string{"--storage-dir", "/d", "--metrics=false"})
	if err != nil || flags.storageDir != "/d" || !flags.tls {
		t.Errorf("got %+v, %v", flags, err)
	}
}

func TestANodeOfAnotherPatchVersionMayNotJoin(t *testing.T) {
	for cluster, refused := range map[string]bool{"v1.32.1": false, "v1.32.10": true, "v1.33.0": false, "": false} {
		if err := checkVersion("v1.32.1", cluster); (err != nil) != refused {
			t.Errorf("beside %q: %v", cluster, err)
		}
	}
}
