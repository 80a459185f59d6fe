# The installed snap. What `snap` answers is shown by the scenario snap-answers.
fresh_node haone
check "a service that was not set up does not run" not on haone snap run k8s.k8s-dqlite
check "only k8sd is enabled by the installation" \
    test "$(ls "$(root haone)/etc/systemd/system/multi-user.target.wants" | grep snap.k8s)" = snap.k8s.k8sd.service
check "systemd finds no fault with the units" \
    sh -c "systemd-analyze verify --root='$(root haone)' --man=no '$(root haone)'/etc/systemd/system/snap.k8s.*.service"
: >"$(root haone)$common/args/kubelet"
start haone kubelet
sleep 0.5
check "an idle service is a process of little memory" \
    test "$(awk '/VmRSS/ {print $2}' /proc/${pids[haone.kubelet]}/status)" -lt 4000
stop TERM haone kubelet
