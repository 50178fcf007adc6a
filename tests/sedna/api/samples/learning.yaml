# Helmet detection: timers are written without quotes, as text of YAML 1.2.
apiVersion: sedna.io/v1alpha1
kind: IncrementalLearningJob
metadata: {name: helmet-detection-demo}
spec:
  initialModel: {name: initial-model}
  dataset: {name: incremental-dataset, trainProb: 0.8}
  trainSpec:
    template: {spec: &worker {nodeName: edge-node, containers: [{name: worker, image: "helmets:1", args: [train.py]}]}}
    trigger:
      checkPeriodSeconds: 60
      timer: {start: 02:00, end: 24:00}
      condition: {operator: ">", threshold: 500, metric: num_of_samples}
  evalSpec: {template: {spec: *worker}}
  deploySpec:
    model: {name: deploy-model, hotUpdateEnabled: true, pollPeriodSeconds: 60}
    trigger: {condition: {operator: ">", threshold: 0.1, metric: precision_delta}}
    hardExampleMining: {name: IBT, parameters: [{key: threshold_img, value: "0.9"}]}
    template: {spec: *worker}
  outputDir: /output
---
apiVersion: sedna.io/v1alpha1
kind: LifelongLearningJob
metadata: {name: atcii-classifier-demo}
spec:
  dataset: {name: lifelong-dataset, trainProb: 0.8}
  trainSpec:
    template: {spec: &worker {nodeName: edge-node, containers: [{name: worker, image: "atcii:1", args: [train.py]}]}}
    trigger:
      timer: {start: 23:00, end: 01:00}
      condition: {operator: ge, threshold: 500, metric: "num_of_samples"}
  evalSpec: {template: {spec: *worker}}
  deploySpec: {template: {spec: *worker}}
  outputDir: /output
status:
  conditions: [{type: Waiting, status: "True", stage: Train, data: "{}"}]
  knowledgeBase:
    AIModels: {numberOfAIModels: 1, listOfAIModels: [{modelID: m, averagePrecision: 0.9, numberOfTrainSamples: 5}]}
    AIClasses: {numberOfAIClasses: 1, listOfAIClasses: [cat]}
    samples: {numberOfLabeledUnseenSample: 0, numberOfUnseenSample: 3}
