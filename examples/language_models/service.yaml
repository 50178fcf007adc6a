# A small language model at the edge, which asks a larger one in the cloud. docs/sedna/language-models.md explains it.
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: large}
spec: {url: "hf://HuggingFaceTB/SmolLM2-360M-Instruct", format: safetensors}
---
apiVersion: sedna.io/v1alpha1
kind: Model
metadata: {name: small}
spec: {url: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", format: safetensors}
---
apiVersion: sedna.io/v1alpha1
kind: JointInferenceService
metadata: {name: chat}
spec:
  cloudWorker:
    model: {name: large}
    template:
      spec:
        nodeName: cloud
        containers:
          - name: server
            image: transformers
            args: [serve, $(MODEL_URL), --host, $(BIG_MODEL_BIND_IP), --port, $(BIG_MODEL_BIND_PORT), --dtype, float32]
            readinessProbe: {httpGet: {path: /health, port: 5000}, periodSeconds: 2, timeoutSeconds: 10}
  edgeWorker:
    model: {name: small}
    # The threshold fits questions like those in questions.txt. Choose it again for your own questions.
    hardExampleMining: {name: Confidence, parameters: [{key: threshold, value: "0.55"}]}
    template:
      spec:
        nodeName: edge-1
        containers:
          - name: server
            image: edge-server
            readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
