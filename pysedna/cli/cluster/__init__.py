"""The commands for testing an operator: localcluster, install-kube and simulate."""
