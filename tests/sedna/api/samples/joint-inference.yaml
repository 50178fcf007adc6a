# Helmet detection as first published: ports, requests, two volumes.
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: helmet-detection-inference-example, namespace: default}
spec:
  edgeWorker:
    model: {name: helmet-detection-inference-little-model}
    hardExampleMining:
      name: IBT
      parameters: [{key: threshold_img, value: "0.5"}, {key: threshold_box, value: "0.5"}]
    template:
      spec:
        nodeName: edge-node
        containers:
          - name: little-model
            image: kubeedge/sedna-example-joint-inference-helmet-detection-little:v0.1.0
            imagePullPolicy: IfNotPresent
            env:
              - {name: input_shape, value: "416,736"}
              - {name: video_url, value: "file://video/video.mp4"}
              - {name: all_examples_inference_output, value: /data/output}
              - {name: hard_example_cloud_inference_output, value: /data/hard_example_cloud_inference_output}
              - {name: hard_example_edge_inference_output, value: /data/hard_example_edge_inference_output}
            ports: [{containerPort: 80, protocol: TCP}]
            resources:
              requests: {memory: 64Mi, cpu: 100m}
              limits: {memory: 2Gi}
            volumeMounts:
              - {name: localvideo, mountPath: /video/}
              - {name: outputdir, mountPath: /data/}
        volumes:
          - {name: outputdir, hostPath: {path: /joint_inference/output, type: Directory}}
          - {name: localvideo, hostPath: {path: /joint_inference/video/, type: Directory}}
  cloudWorker:
    model: {name: helmet-detection-inference-big-model}
    template:
      spec:
        nodeName: edge-node
        containers:
          - name: big-model
            image: kubeedge/sedna-example-joint-inference-helmet-detection-big:v0.1.0
            imagePullPolicy: IfNotPresent
            env: [{name: input_shape, value: "544,544"}]
            resources: {limits: {memory: 2Gi}}
---
# The same service in the tutorial: node names are shell variables.
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: helmet-detection-inference-example, namespace: default}
spec:
  edgeWorker:
    model: {name: helmet-detection-inference-little-model}
    hardExampleMining:
      name: IBT
      parameters: [{key: threshold_img, value: "0.9"}, {key: threshold_box, value: "0.9"}]
    template:
      spec:
        nodeName: $EDGE_NODE
        containers:
          - name: little-model
            image: kubeedge/sedna-example-joint-inference-helmet-detection-little:v0.3.0
            imagePullPolicy: IfNotPresent
            env: [{name: video_url, value: "rtsp://localhost/video"}]
            resources:
              requests: {memory: 64M, cpu: 100m}
              limits: {memory: 2Gi}
            volumeMounts: [{name: outputdir, mountPath: /data/}]
        volumes: [{name: outputdir, hostPath: {path: /joint_inference/output, type: Directory}}]
  cloudWorker:
    model: {name: helmet-detection-inference-big-model}
    template:
      spec:
        nodeName: $CLOUD_NODE
        containers:
          - name: big-model
            image: kubeedge/sedna-example-joint-inference-helmet-detection-big:v0.3.0
            imagePullPolicy: IfNotPresent
            env: [{name: input_shape, value: "544,544"}]
            resources: {requests: {memory: 2Gi}}
---
# A router between language models: a DNS policy of its own, and a big model behind an API.
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: answer-generation-inference-example, namespace: default}
spec:
  edgeWorker:
    model: {name: answer-generation-inference-little-model}
    hardExampleMining:
      name: BertRouter
      parameters: [{key: model, value: routellm/bert}, {key: threshold, value: "0.5"}]
    template:
      spec:
        nodeName: $EDGE_NODE
        dnsPolicy: ClusterFirstWithHostNet
        containers:
          - name: little-model
            image: kubeedge/sedna-example-joint-inference-answer-generation-little:v0.8.0
            imagePullPolicy: IfNotPresent
            env:
              - {name: BACKEND_TYPE, value: TORCH}
              - {name: MINING_MODE, value: mining-then-inference}
              - {name: MODEL_LOAD_MODE, value: hf}
            resources:
              requests: {memory: 64M, cpu: 100m}
              limits: {memory: 2Gi}
            volumeMounts: [{name: outputdir, mountPath: /data/}]
        volumes: [{name: outputdir, hostPath: {path: /joint_inference, type: Directory}}]
  cloudWorker:
    model: {name: answer-generation-inference-big-model}
    template:
      spec:
        nodeName: $CLOUD_NODE
        dnsPolicy: ClusterFirstWithHostNet
        containers:
          - name: big-model
            image: kubeedge/sedna-example-joint-inference-answer-generation-big:v0.8.0
            imagePullPolicy: IfNotPresent
            env:
              - {name: MODEL_LOAD_MODE, value: https}
              - {name: API_KEY, value: $API_KEY}
              - {name: MODEL_NAME, value: deepseek-chat}
            resources: {requests: {memory: 2Gi}}
