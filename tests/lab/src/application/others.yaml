# What runs beside PostgreSQL in storage-apps. None of it is root. The image is made by guest/applications.
apiVersion: v1
kind: List
items:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: mariadb, annotations: {two-node-ha/owner: "999:999", two-node-ha/mode: "0700"}}
    spec: &claim {storageClassName: two-node-ha, accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: mariadb}
    spec:
      selector: {matchLabels: {app: mariadb}}
      template:
        metadata: {labels: {app: mariadb}}
        spec:
          <<: &pod
            hostNetwork: true
            dnsPolicy: Default
            automountServiceAccountToken: false
            securityContext: {runAsUser: 999, runAsGroup: 999, runAsNonRoot: true}
          volumes: [{name: data, persistentVolumeClaim: {claimName: mariadb}}]
          containers:
            - <<: &container {name: server, image: "localhost/applications:1", imagePullPolicy: Never}
              command: [mariadbd, --no-defaults, --datadir=/data, --socket=/tmp/socket, --skip-grant-tables, --skip-name-resolve, --skip-ssl,
                --innodb-log-file-size=8M, --innodb-buffer-pool-size=16M, --innodb-undo-tablespaces=0, --innodb-use-native-aio=0]
              volumeMounts: &whole [{name: data, mountPath: /data}]
              readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 3, timeoutSeconds: 10}

  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: redis}
    spec: &small {<<: *claim, resources: {requests: {storage: 8Mi}}}
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: redis}
    spec:
      selector: {matchLabels: {app: redis}}
      template:
        metadata: {labels: {app: redis}}
        spec:
          <<: *pod
          volumes: [{name: data, persistentVolumeClaim: {claimName: redis}}]
          containers:
            - <<: *container
              command: [redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --save, "", --protected-mode, "no"]
              volumeMounts: *whole

  - {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ledger}, spec: *small}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: ledger}
    spec:
      selector: {matchLabels: {app: ledger}}
      template:
        metadata: {labels: {app: ledger}}
        spec:
          <<: *pod
          volumes: [{name: data, persistentVolumeClaim: {claimName: ledger}}]
          containers:
            - <<: *container
              command: [sh, -c, "trap exit TERM; busybox nc -ll -p 7070 -e /bin/ledger & wait"]
              volumeMounts: [{name: data, mountPath: /data, subPath: own/part}]

  # Neither allows any eviction.
  - {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: shop}, spec: {minAvailable: 1, selector: {matchLabels: {app: shop}}}}
  - {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: redis}, spec: {minAvailable: 1, selector: {matchLabels: {app: redis}}}}
