# A small model at the edge, which asks a big one in the cloud. docs/sedna/federated-learning.md explains it.
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: big}
spec: {url: /models/faults/, format: npz}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: small}
spec: {url: /models/small/, format: npz}
---
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: fault-detection}
spec:
  cloudWorker:
    model: {name: big}
    template:
      spec:
        nodeName: cloud
        containers:
          - name: big-model
            image: big-model
            readinessProbe: {tcpSocket: {port: 5000}, periodSeconds: 1}
  edgeWorker:
    model: {name: small}
    hardExampleMining: {name: Confidence, parameters: [{key: threshold, value: "0.8"}]}
    template:
      spec:
        nodeName: edge-1
        containers:
          - name: small-model
            image: small-model
            readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
