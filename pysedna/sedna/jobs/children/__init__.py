"""Pure functions that build the manifests of a job's children: pods, Deployments, Services and autoscalers."""
