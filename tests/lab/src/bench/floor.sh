#!/bin/bash
# floor RUNS: starts etcd with the snap's arguments on the volume's cold files. Prints the microseconds until it serves.
set -euo pipefail

pid=$(systemctl show -P MainPID snap.k8s.etcd)
program=$(readlink "/proc/$pid/exe")
mapfile -d '' -s 1 arguments <"/proc/$pid/cmdline"
mapfile -d '' clock < <(grep -z ^LD_PRELOAD= "/proc/$pid/environ")
crm_attribute --name maintenance-mode --update true
systemctl stop two-node-ha-k8s-failover
systemctl stop two-node-ha-k8s two-node-ha-forwarder
systemctl kill --signal=KILL snap.k8s.kube-apiserver || true
for _ in $(seq "$1"); do
    umount /mnt/drbd0
    mount /dev/drbd0 /mnt/drbd0
    began=${EPOCHREALTIME/./}
    exec 3< <(exec env "${clock[@]}" "$program" "${arguments[@]}" --data-dir=/mnt/drbd0/etcd 2>&1)
    grep -q 'serving client traffic securely' <&3
    echo $((${EPOCHREALTIME/./} - began))
    kill -KILL $!
    wait $! || true
done
