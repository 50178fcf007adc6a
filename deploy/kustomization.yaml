# Sedna: its kinds, the manager with a standby, and the local controllers.
# Build and push the images first. docs/sedna/deploying.md has the steps, and shows how to set the images, the namespace
# and the options of the manager.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - crds.yaml # pysedna crds > deploy/crds.yaml
  - rbac.yaml
  - manager.yaml
  - network-policy.yaml
  - edge.yaml
  - local-controller.yaml
components:
  # - knowledge-base # for lifelong learning
images:
  - {name: pysedna, newTag: 0.1.0}
  - {name: pysedna-downloader, newTag: 0.1.0}
  - {name: kubeedge/sedna-lc, newTag: v0.7.0}
configurations:
  - kustomize/image-fields.yaml
