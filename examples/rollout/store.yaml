# A web server with three versions of a model. v3 expects smaller pictures than the sites have, so it crashes the worker.
apiVersion: v1
kind: ConfigMap
metadata: {name: store}
data:
  v1.json: '{"version": "v1", "weights": [[1, 1, 1, 1]]}'
  v2.json: '{"version": "v2", "weights": [[1, 1, 1, 1], [1, -1, 1, -1]]}'
  v3.json: '{"version": "v3", "weights": [[1, 1, 1], [1, 0, -1]]}'
---
apiVersion: v1
kind: Pod
metadata: {name: store, labels: {app: store}}
spec:
  nodeName: cloud
  containers:
    - name: server
      image: python:3.15-slim
      command: [python, -m, http.server, --directory, /srv/models]
      readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 1}
      volumeMounts: [{name: models, mountPath: /srv/models}]
  volumes: [{name: models, configMap: {name: store}}]
---
apiVersion: v1
kind: Service
metadata: {name: store}
spec:
  selector: {app: store}
  ports: [{port: 8000}]
