# The Sedna kinds, and the manager with a standby. Apply with: kubectl apply -k deploy
# docs/sedna/deploying.md shows how to change the image, the namespace and the options of the manager.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - crds.yaml # pysedna crds > deploy/crds.yaml
  - rbac.yaml
  - manager.yaml
  - network-policy.yaml
