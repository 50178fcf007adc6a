"""The built-in kinds of Kubernetes: their types, defaults and validation."""
