# A file on a node.
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: dataset-demo0}
spec: {url: /code/data/train.txt, format: txt, nodeName: edge0}
---
# As the tutorials write it: a shell fills in the variables before it is applied.
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: lifelong-robo-dataset}
spec: {url: "$data_url", format: txt, nodeName: "$DATA_NODE"}
