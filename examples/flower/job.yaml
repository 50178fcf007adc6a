# The job of ../federated_learning, trained with Flower. docs/sedna/federated-learning.md explains it.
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
metadata:
  name: flower
  annotations: {sedna.io/completion-policy: AggregationWorker}  # SuperNodes never exit
spec:
  aggregationWorker:
    model: {name: faults}
    template:
      spec:
        nodeName: cloud
        restartPolicy: Never  # a failed run fails the job
        containers:
          - name: superlink
            image: superlink
            env: &offline
              - {name: FLWR_TELEMETRY_ENABLED, value: "0"}
              - {name: FLWR_DISABLE_UPDATE_CHECK, value: "1"}
  # Each SuperNode listens on a port of 127.0.0.1. The ports differ because process nodes share that address.
  trainingWorkers:
    - dataset: {name: faults-1}
      template:
        spec:
          nodeName: edge-1
          restartPolicy: Always
          containers:
            - name: supernode
              image: supernode
              args: [--insecure, "--superlink=$(AGG_IP):$(AGG_PORT)", --port=9094]
              env: *offline
    - dataset: {name: faults-2}
      template:
        spec:
          nodeName: edge-2
          restartPolicy: Always
          containers:
            - name: supernode
              image: supernode
              args: [--insecure, "--superlink=$(AGG_IP):$(AGG_PORT)", --port=9095]
              env: *offline
    - dataset: {name: faults-3}
      template:
        spec:
          nodeName: edge-3
          restartPolicy: Always
          containers:
            - name: supernode
              image: supernode
              args: [--insecure, "--superlink=$(AGG_IP):$(AGG_PORT)", --port=9096]
              env: *offline
