apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
# The nodes have neither iptables nor a name server.
makeIPTablesUtilChains: false
resolvConf: ""
# Scenarios fill the disk, and the image cannot be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 20Mi}
