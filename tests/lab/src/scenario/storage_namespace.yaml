# An application of its own namespace. Each server shows what its volume has.
apiVersion: v1
kind: Namespace
metadata: {name: docs}
---
apiVersion: example.org/v1
kind: Widget
metadata: {name: blue, namespace: docs}
spec: {size: 3}
---
apiVersion: v1
kind: Secret
metadata: {name: password, namespace: docs}
stringData: {index.html: no-secret}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: docs}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8091}]}
---
apiVersion: v1
kind: Service
metadata: {name: archive, namespace: docs}
spec: {selector: {app: archive}, ports: [{port: 80, targetPort: 8092}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: docs}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, secret: {secretName: password}}]
      containers:
        - {name: web, image: "localhost/lab:1", imagePullPolicy: Never, command: [httpd, -f, -p, "8091", -h, /data], volumeMounts: [{name: data, mountPath: /data}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: archive, namespace: docs}
spec:
  selector: {matchLabels: {app: archive}}
  template:
    metadata: {labels: {app: archive}}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers:
        - {name: archive, image: "localhost/lab:1", imagePullPolicy: Never, command: [httpd, -f, -p, "8092", -h, /data], volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 4Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: bare, namespace: docs}
spec:
  hostNetwork: true
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  containers: [{name: bare, image: "localhost/lab:1", imagePullPolicy: Never, command: [sleep, "99999"]}]
