# Lets `images` in a kustomization also set the manager's variable STORAGE_INITIALIZER_IMAGE.
images:
  - kind: Deployment
    path: spec/template/spec/containers[]/env[]/value
