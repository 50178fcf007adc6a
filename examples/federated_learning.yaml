# A federated learning job with its model and datasets: one aggregator in the cloud and two trainers at the edge.
# It needs nodes named cloud, edge-1 and edge-2; docs/howto/localcluster.md shows how to try it.
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: surface-defects-model}
spec: {url: /models/surface-defects, format: pb}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: surface-defects-1}
spec: {url: /data/1/train.txt, format: txt, nodeName: edge-1}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: surface-defects-2}
spec: {url: /data/2/train.txt, format: txt, nodeName: edge-2}
---
apiVersion: sedna.io/v1alpha1
kind: FederatedLearningJob
metadata: {name: surface-defects}
spec:
  aggregationWorker:
    model: {name: surface-defects-model}
    template:
      spec:
        nodeName: cloud
        containers:
          - name: aggregator
            image: kubeedge/sedna-example-federated-learning-surface-defect-detection-aggregation:v0.4.0
            env: [{name: exit_round, value: "3"}]
  trainingWorkers:
    - dataset: {name: surface-defects-1}
      template:
        spec:
          nodeName: edge-1
          containers: &trainer
            - name: trainer
              image: kubeedge/sedna-example-federated-learning-surface-defect-detection-train:v0.4.0
              env: [{name: batch_size, value: "32"}, {name: epochs, value: "1"}]
    - dataset: {name: surface-defects-2}
      template: {spec: {nodeName: edge-2, containers: *trainer}}
