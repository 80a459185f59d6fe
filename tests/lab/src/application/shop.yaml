# PostgreSQL as charts write it: with no class, an fsGroup, and not as root. Its image is made by guest/containers/postgresql.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      hostNetwork: true
      dnsPolicy: Default
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 1001}
      volumes: [{name: log, hostPath: {path: /host/pods}}]
      containers:
        - name: postgresql
          image: localhost/postgresql:1
          imagePullPolicy: Never
          command: [start]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
          volumeMounts: [{name: log, mountPath: /log}, {name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 128Mi}}
