# The lab's application. Its pods are in their node's network, and its image is made by guest/containers.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web}
    spec:
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          <<: &pod {hostNetwork: true, dnsPolicy: Default, automountServiceAccountToken: false}
          volumes: [&log {name: log, hostPath: {path: /host/pods}}]
          containers:
            - <<: &container
                name: application
                image: localhost/lab:1
                imagePullPolicy: Never
                command: [application]
                env:
                  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
                  - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
              volumeMounts: [&logged {name: log, mountPath: /log}]

  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: db}
    spec:
      selector: {matchLabels: {app: db}}
      template:
        metadata: {labels: {app: db}}
        spec: {<<: *pod, volumes: [*log], containers: [{<<: *container, args: ["8081"], volumeMounts: [*logged]}]}
  - apiVersion: v1
    kind: Service
    metadata: {name: db}
    spec:
      selector: {app: db}
      ports: [{port: 8081}]

  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: store}
    spec:
      selector: {matchLabels: {app: store}}
      template:
        metadata: {labels: {app: store}}
        spec:
          <<: *pod
          volumes: [*log, {name: data, persistentVolumeClaim: {claimName: data}}]
          containers: [{<<: *container, volumeMounts: [*logged, {name: data, mountPath: /data}]}]
  - apiVersion: storage.k8s.io/v1
    kind: CSIDriver
    metadata: {name: lab.csi}
    spec: {attachRequired: true}
  - apiVersion: v1
    kind: PersistentVolume
    metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      capacity: {storage: 1Gi}
      claimRef: {namespace: default, name: data}
      csi: {driver: lab.csi, volumeHandle: data}
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
      storageClassName: ""
      volumeName: data

  # Like a network plugin, it tolerates every taint.
  - apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: network}
    spec:
      selector: {matchLabels: {app: network}}
      template:
        metadata: {labels: {app: network}}
        spec:
          <<: *pod
          tolerations: [{operator: Exists}]
          volumes: [*log]
          containers: [{<<: *container, volumeMounts: [*logged]}]
