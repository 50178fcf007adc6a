# Three factories train a model together. Their data stay where they are. docs/sedna/federated-learning.md explains it.
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: faults}
spec: {url: /models/faults/, format: npz}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: faults-1}
spec: {url: /data/train.npz, format: npz, nodeName: edge-1}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: faults-2}
spec: {url: /data/train.npz, format: npz, nodeName: edge-2}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: faults-3}
spec: {url: /data/train.npz, format: npz, nodeName: edge-3}
---
apiVersion: sedna.io/v1alpha1
kind: FederatedLearningJob
metadata: {name: faults}
spec:
  aggregationWorker:
    model: {name: faults}
    template:
      spec:
        nodeName: cloud
        containers:
          - name: aggregator
            image: aggregator
            env: [{name: ROUNDS, value: "30"}]
            readinessProbe: {tcpSocket: {port: 7363}, periodSeconds: 1}
  trainingWorkers:
    - dataset: {name: faults-1}
      template:
        spec:
          nodeName: edge-1
          containers: &trainer
            - name: trainer
              image: trainer
              env: [{name: EPOCHS, value: "2"}]
    - dataset: {name: faults-2}
      template: {spec: {nodeName: edge-2, containers: *trainer}}
    - dataset: {name: faults-3}
      template: {spec: {nodeName: edge-3, containers: *trainer}}
