# The node edge-1 learns above which temperature its machine overheats, and learns again when there are new samples.
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: temperatures}
spec: {url: /data/overheating/samples.txt, format: txt, nodeName: edge-1}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: initial-limit}
spec: {url: /data/overheating/initial.txt, format: txt}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: deployed-limit}
spec: {url: /data/overheating/deployed.txt, format: txt}
---
apiVersion: sedna.io/v1alpha1
kind: IncrementalLearningJob
metadata: {name: overheating}
spec:
  dataset: {name: temperatures, trainProb: 0.8}
  initialModel: {name: initial-limit}
  outputDir: /data/overheating/output
  trainSpec:
    trigger:
      condition: {metric: num_of_samples, operator: ">", threshold: 50}
    template:
      spec:
        nodeName: edge-1
        volumes: &volumes [{name: code, configMap: {name: overheating-worker}}]
        containers:
          - &worker
            name: worker
            image: python:3.15-slim
            command: [python, /code/worker.py]
            args: [train]
            volumeMounts: [{name: code, mountPath: /code}]
  evalSpec:
    template:
      spec: {nodeName: edge-1, volumes: *volumes, containers: [{<<: *worker, args: [eval]}]}
  deploySpec:
    model: {name: deployed-limit}
    trigger:
      condition: {metric: accuracy_delta, operator: ">", threshold: 0.05}
    hardExampleMining: {name: none}
    template:
      spec: {nodeName: edge-1, volumes: *volumes, containers: [{<<: *worker, args: [infer]}]}
