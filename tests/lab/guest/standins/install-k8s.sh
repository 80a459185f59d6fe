# shellcheck shell=sh disable=SC2154
# The part of install.sh that is about the k8s snap.
install -m 0755 "$k8sd" "$bin/k8sd"
link "$root/snap/bin/k8s"
mkdir -p "$root/var/snap/k8s/common/args"
for directory in "$datastore" k8sd/state; do
    install -d -m 0700 "$root/var/snap/k8s/common/var/lib/$directory"
done
printf '%s\n' --port=6400 --state-dir=/var/snap/k8s/common/var/lib/k8sd/state \
    >"$root/var/snap/k8s/common/args/k8sd"

unit containerd              'kubelet'        ''              notify always     30
unit "$datastore"            'kube-apiserver' ''              simple on-failure 30
unit k8sd                    ''               ''              simple on-failure 30
unit kubelet                 ''               'containerd kube-apiserver' simple on-failure 30
unit kube-apiserver          'kubelet kube-controller-manager kube-proxy kube-scheduler' "$datastore" simple on-failure 5
unit kube-controller-manager ''               'kube-apiserver' simple on-failure 30
unit kube-proxy              ''               'kube-apiserver' simple on-failure 30
unit kube-scheduler          ''               'kube-apiserver' simple on-failure 30
enable_unit snap.k8s.k8sd
