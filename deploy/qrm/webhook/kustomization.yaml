# Adds the webhook. Create its Secret first, with `pysedna webhook --print-config`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - webhook.yaml
