# Lets `images` in a kustomization also set the manager's variable DOWNLOADER_IMAGE.
images:
  - kind: Deployment
    path: spec/template/spec/containers[]/env[]/value
