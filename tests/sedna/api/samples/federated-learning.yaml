# Surface defect detection as first published: no transmitter is named.
apiVersion: sedna.io/v1alpha1
kind: FederatedLearningJob
metadata: {name: surface-defect-detection}
spec:
  aggregationWorker:
    model: {name: surface-defect-detection-model}
    template:
      spec:
        nodeName: cloud
        containers:
          - name: agg-worker
            image: kubeedge/sedna-example-federated-learning-surface-defect-detection-aggregation:v0.1.0
            imagePullPolicy: IfNotPresent
            env: [{name: exit_round, value: "3"}]
            resources: {limits: {memory: 2Gi}}
  trainingWorkers:
    - dataset: {name: edge1-surface-defect-detection-dataset}
      template:
        spec: &trainer
          nodeName: edge1
          containers:
            - name: train-worker
              image: kubeedge/sedna-example-federated-learning-surface-defect-detection-train:v0.1.0
              imagePullPolicy: IfNotPresent
              env:
                - {name: batch_size, value: "32"}
                - {name: learning_rate, value: "0.001"}
                - {name: epochs, value: "1"}
              resources: {limits: {memory: 2Gi}}
    - dataset: {name: edge2-surface-defect-detection-dataset}
      template: {spec: {<<: *trainer, nodeName: edge2}}
---
# The same job later: the transmitter is named, and both trainers run on one node.
apiVersion: sedna.io/v1alpha1
kind: FederatedLearningJob
metadata: {name: surface-defect-detection}
spec:
  transmitter: {ws: {}}
  aggregationWorker:
    model: {name: surface-defect-detection-model}
    template:
      spec:
        nodeName: sedna-control-plane
        containers:
          - name: agg-worker
            image: kubeedge/sedna-example-federated-learning-surface-defect-detection-aggregation:v0.4.0
            imagePullPolicy: IfNotPresent
            env: [{name: exit_round, value: "10"}]
            resources: {limits: {memory: 2Gi}}
  trainingWorkers:
    - dataset: {name: edge1-surface-defect-detection-dataset}
      template:
        spec:
          nodeName: edge-node
          containers:
            - name: train-worker
              image: kubeedge/sedna-example-federated-learning-surface-defect-detection-train:v0.4.0
              imagePullPolicy: IfNotPresent
              args: ["-i", "1"]
              env: &parameters
                - {name: batch_size, value: "32"}
                - {name: learning_rate, value: "0.001"}
                - {name: epochs, value: "1"}
              resources: {limits: {memory: 2Gi}}
    - dataset: {name: edge2-surface-defect-detection-dataset}
      template:
        spec:
          nodeName: edge-node
          containers:
            - name: train-worker
              image: kubeedge/sedna-example-federated-learning-surface-defect-detection-train:v0.4.0
              imagePullPolicy: IfNotPresent
              args: ["-i", "2"]
              env: *parameters
              resources: {limits: {memory: 2Gi}}
---
# MistNet: a pretrained model, an S3 store between the workers, and an aggregator that trains on after the trainers.
apiVersion: sedna.io/v1alpha1
kind: FederatedLearningJob
metadata: {name: yolo-v5}
spec:
  pretrainedModel: {name: yolo-v5-pretrained-model}
  transmitter:
    ws: {}
    s3: {aggDataPath: "s3://sedna/fl/aggregation_data", credentialName: mysecret}
  aggregationWorker:
    model: {name: yolo-v5-model}
    template:
      spec:
        nodeName: sedna-control-plane
        containers:
          - name: agg-worker
            image: kubeedge/sedna-example-federated-learning-mistnet-yolo-aggregator:v0.4.0
            imagePullPolicy: IfNotPresent
            env:
              - {name: cut_layer, value: "4"}
              - {name: epsilon, value: "100"}
              - {name: aggregation_algorithm, value: mistnet}
              - {name: batch_size, value: "32"}
              - {name: epochs, value: "100"}
            resources: {limits: {memory: 8Gi}}
  trainingWorkers:
    - dataset: {name: coco-dataset-1}
      template:
        spec:
          nodeName: edge-node
          containers:
            - name: train-worker
              image: kubeedge/sedna-example-federated-learning-mistnet-yolo-client:v0.4.0
              imagePullPolicy: IfNotPresent
              args: ["-i", "1"]
              env: &client
                - {name: cut_layer, value: "4"}
                - {name: epsilon, value: "100"}
                - {name: aggregation_algorithm, value: mistnet}
                - {name: batch_size, value: "32"}
                - {name: learning_rate, value: "0.001"}
                - {name: epochs, value: "1"}
              resources: {limits: {memory: 2Gi}}
    - dataset: {name: coco-dataset-2}
      template:
        spec:
          nodeName: edge-node
          containers:
            - name: train-worker
              image: kubeedge/sedna-example-federated-learning-mistnet-yolo-client:v0.4.0
              imagePullPolicy: IfNotPresent
              args: ["-i", "2"]
              env: *client
              resources: {limits: {memory: 2Gi}}
