# Search, tracking and re-identification of pedestrians with several cameras.
apiVersion: sedna.io/v1alpha1
kind: ObjectSearchService
metadata: {name: pedestrian-search, namespace: default}
spec:
  userWorker:
    template: {spec: {nodeSelector: {edgeai/location: cloud}, containers: [{name: user, image: "search:1"}]}}
  trackingWorkers:
    - template: {spec: {nodeSelector: {edgeai/app: worker0}, containers: [{name: tracking, image: "tracking:1"}]}}
    - template: {spec: {nodeSelector: {edgeai/app: worker1}, containers: [{name: tracking, image: "tracking:1"}]}}
  reidWorkers:
    replicas: 5
    selector: {matchLabels: {app: reid}}
    template:
      metadata: {labels: {app: reid}}
      spec:
        containers: [{name: reid, image: "reid:1", resources: {limits: {cpu: "1", memory: 512Mi}}}]
---
apiVersion: sedna.io/v1alpha1
kind: ObjectTrackingService
metadata: {name: pedestrian-tracking, namespace: default}
spec:
  trackingWorkers:
    - template: {spec: {nodeSelector: {edgeai/app: worker0}, containers: [{name: tracking, image: "tracking:1"}]}}
  reidWorkers: {template: {spec: {containers: [{name: reid, image: "reid:1"}]}}}
---
apiVersion: sedna.io/v1alpha1
kind: FeatureExtractionService
metadata: {name: feature-extraction}
spec:
  replicas: 1
  kafkaSupport: true
  model: {name: feature-extraction-m3l}
  selector: {matchLabels: {app: feature-extraction}}
  template:
    metadata: {labels: {app: feature-extraction}}
    spec:
      nodeSelector: {node-role.kubernetes.io/master: ""}
      containers: [{name: feature-extraction, image: "m3l:1", env: [{name: input_shape, value: "256,128"}]}]
---
apiVersion: sedna.io/v1alpha1
kind: ReidJob
metadata: {name: reid}
spec:
  backoffLimit: 5
  kafkaSupport: false
  template:
    spec:
      containers: [{name: reid, image: "reid:1", volumeMounts: [{name: vol1, mountPath: /data/network_shared/reid/}]}]
      restartPolicy: Never
      volumes: [{name: vol1, persistentVolumeClaim: {claimName: reid-pvc}}]
---
apiVersion: sedna.io/v1alpha1
kind: VideoAnalyticsJob
metadata: {name: video-analytics}
spec:
  backoffLimit: 5
  kafkaSupport: true
  model: {name: detection-pedestrians-yolox}
  template:
    spec:
      containers: [{name: detection, image: "yolox:1", env: [{name: fps, value: "5"}]}]
      restartPolicy: Never
