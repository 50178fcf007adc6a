apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: model-demo1}
spec: {url: /model/frozen.pb, format: ckpt}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: detection-pedestrians-yolox, namespace: default}
spec: {url: /data/ai_models/object_detection/pedestrians/yolox.pth, format: pth}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: feature-extraction-m3l, namespace: default}
spec: {url: /data/ai_models/m3l/m3l.pth, format: pth}
