# One job or service of each kind that examples/federated_learning.yaml does not show, with their models.
# They need nodes named cloud and edge-1; docs/howto/localcluster.md shows how to try them.
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: helmets-little}
spec: {url: /models/helmets/little.pb, format: pb}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: helmets-big}
spec: {url: /models/helmets/big.pb, format: pb}
---
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: helmets}
spec:
  edgeWorker:
    model: {name: helmets-little}
    hardExampleMining: {name: IBT, parameters: [{key: threshold_img, value: "0.9"}]}  # what to ask the big model
    template: {spec: {nodeName: edge-1, containers: [{name: little, image: "example.com/helmets-little:1"}]}}
  cloudWorker:
    model: {name: helmets-big}
    template: {spec: {nodeName: cloud, containers: [{name: big, image: "example.com/helmets-big:1"}]}}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: pedestrians}
spec: {url: /models/pedestrians.pth, format: pth}
---
apiVersion: sedna.io/v1alpha1
kind: FeatureExtractionService
metadata: {name: features}
spec:
  model: {name: pedestrians}
  template: {spec: {containers: [{name: features, image: "example.com/features:1"}]}}
---
apiVersion: sedna.io/v1alpha1
kind: ObjectTrackingService
metadata: {name: tracking}
spec:
  trackingWorkers:  # one per camera
    - template: {spec: {nodeName: edge-1, containers: [{name: camera, image: "example.com/tracking:1"}]}}
  reidWorkers: {template: {spec: {containers: [{name: reid, image: "example.com/reid:1"}]}}}
---
apiVersion: sedna.io/v1alpha1
kind: ObjectSearchService
metadata: {name: search}
spec:
  userWorker: {template: {spec: {nodeName: cloud, containers: [{name: user, image: "example.com/search:1"}]}}}
  trackingWorkers:
    - template: {spec: {nodeName: edge-1, containers: [{name: camera, image: "example.com/tracking:1"}]}}
  reidWorkers: {replicas: 2, template: {spec: {containers: [{name: reid, image: "example.com/reid:1"}]}}}
---
apiVersion: sedna.io/v1alpha1
kind: ReidJob
metadata: {name: reid}
spec:
  completions: 2
  template:
    metadata: {annotations: {simulate.pysedna.io/run-seconds: "5"}}  # read only by simulated nodes
    spec: {restartPolicy: Never, containers: [{name: reid, image: "example.com/reid:1"}]}
---
apiVersion: sedna.io/v1alpha1
kind: VideoAnalyticsJob
metadata: {name: analytics}
spec:
  model: {name: pedestrians}
  template:
    metadata: {annotations: {simulate.pysedna.io/run-seconds: "5"}}
    spec: {restartPolicy: Never, containers: [{name: detection, image: "example.com/detection:1"}]}
---
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: street}
spec: {url: /data/street/samples.txt, format: txt, nodeName: edge-1}
---
apiVersion: sedna.io/v1alpha1
kind: IncrementalLearningJob
metadata: {name: helmets}
spec:
  dataset: {name: street, trainProb: 0.8}  # the rest is for the evaluation
  initialModel: {name: helmets-big}
  trainSpec:
    trigger: {condition: {metric: num_of_samples, operator: ">", threshold: 500}}
    template: {spec: {nodeName: edge-1, containers: [{name: train, image: "example.com/helmets-train:1"}]}}
  evalSpec:
    template: {spec: {nodeName: edge-1, containers: [{name: eval, image: "example.com/helmets-eval:1"}]}}
  deploySpec:
    model: {name: helmets-little}
    trigger: {condition: {metric: precision_delta, operator: ">", threshold: 0.1}}
    hardExampleMining: {name: IBT}
    template: {spec: {nodeName: edge-1, containers: [{name: inference, image: "example.com/helmets-little:1"}]}}
  outputDir: /output/helmets
---
apiVersion: sedna.io/v1alpha1
kind: LifelongLearningJob
metadata: {name: weather}
spec:
  dataset: {name: street, trainProb: 0.8}
  trainSpec:
    trigger: {condition: {metric: num_of_samples, operator: ">", threshold: 100}}
    template: {spec: {nodeName: edge-1, containers: [{name: train, image: "example.com/weather:1"}]}}
  evalSpec: {template: {spec: {nodeName: edge-1, containers: [{name: eval, image: "example.com/weather:1"}]}}}
  deploySpec: {template: {spec: {nodeName: edge-1, containers: [{name: inference, image: "example.com/weather:1"}]}}}
  outputDir: /output/weather
