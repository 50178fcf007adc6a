# Lets `images` in a kustomization also set the manager's variables STORAGE_INITIALIZER_IMAGE and HUB_IMAGE.
images:
  - kind: Deployment
    path: spec/template/spec/containers[]/env[]/value
