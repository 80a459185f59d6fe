# What runs in the pod network. The programs come from the node's /usr, so the application's image serves.
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: lab}}
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: {name: lab-view}
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    subjects:
      - {kind: ServiceAccount, namespace: kube-system, name: default}
      - {kind: ServiceAccount, namespace: lab, name: default}

  - apiVersion: v1
    kind: ConfigMap
    metadata: {namespace: kube-system, name: coredns}
    data:
      Corefile: |
        .:53 {
            errors
            ready
            kubernetes cluster.local
        }
  - apiVersion: v1
    kind: Service
    metadata: {namespace: kube-system, name: coredns}
    spec: {clusterIP: 10.152.183.10, selector: &dns {k8s-app: coredns}, ports: [{port: 53, protocol: UDP}]}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {namespace: kube-system, name: coredns}
    spec:
      replicas: 2
      selector: {matchLabels: *dns}
      template:
        metadata: {labels: *dns}
        spec:
          topologySpreadConstraints:
            - topologyKey: kubernetes.io/hostname
              maxSkew: 1
              whenUnsatisfiable: DoNotSchedule
              nodeTaintsPolicy: Honor
              labelSelector: {matchLabels: *dns}
              matchLabelKeys: [pod-template-hash]
          volumes:
            - &usr {name: usr, hostPath: {path: /usr}}
            - {name: settings, configMap: {name: coredns}}
          containers:
            - <<: &container
                image: localhost/lab:1
                imagePullPolicy: Never
                resources: {requests: {cpu: 100m}}
                env:
                  - {name: LD_PRELOAD, value: /usr/lib/two-node-ha-lab/lib/go_clock.so}
                  - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
              name: coredns
              command: [/usr/lib64/ld-linux-x86-64.so.2, /usr/sbin/coredns, -conf, /settings/Corefile]
              readinessProbe: {httpGet: {port: 8181, path: /ready}, timeoutSeconds: 5}
              volumeMounts: [&programs {name: usr, mountPath: /usr, readOnly: true}, {name: settings, mountPath: /settings}]

  - {apiVersion: v1, kind: Service, metadata: {name: db-port}, spec: {type: NodePort, selector: {app: db}, ports: [{port: 8081, nodePort: 30082}]}}
  - apiVersion: v1
    kind: Service
    metadata: {namespace: lab, name: probe}
    spec: {type: NodePort, selector: &probe {app: probe}, ports: [{port: 80, nodePort: 30080}]}
  - apiVersion: v1
    kind: Service
    metadata: {namespace: lab, name: own-probe}
    spec: {type: NodePort, externalTrafficPolicy: Local, selector: *probe, ports: [{port: 80, nodePort: 30081}]}
  - apiVersion: apps/v1
    kind: DaemonSet
    metadata: {namespace: lab, name: probe}
    spec:
      selector: {matchLabels: *probe}
      template:
        metadata: {labels: *probe}
        spec:
          tolerations: [{key: lab/worker, operator: Exists}]
          volumes: [*usr]
          containers: [{<<: *container, name: probe, command: [/usr/sbin/lab-probe], volumeMounts: [*programs]}]
