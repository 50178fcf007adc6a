"""The objects that a job consists of, as manifests: pods, Deployments, Services and autoscalers. Pure functions."""
