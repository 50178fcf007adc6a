# Runs the example on a cluster that has Sedna: kubectl apply -k examples/language_models
# Put in your registry and your nodes. The Dockerfile in this folder builds the images.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service.yaml
  - edge-service.yaml
images:
  - {name: transformers, newName: registry.example.com/transformers, newTag: "1"}
  - {name: edge-server, newName: registry.example.com/edge-server, newTag: "1"}
patches:
  - target: {kind: JointInferenceService}
    patch: |-
      - {op: replace, path: /spec/cloudWorker/template/spec/nodeName, value: cloud}
      - {op: replace, path: /spec/edgeWorker/template/spec/nodeName, value: edge-1}
      # The edge worker reports its counters to the local controller of its node.
      - {op: add, path: /spec/edgeWorker/template/spec/hostNetwork, value: true}
