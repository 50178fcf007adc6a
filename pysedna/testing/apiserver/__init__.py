"""The logic of the Kubernetes API server, without networking. The embedded cluster and `FakeClient` are built on it.

The layers, from top to bottom:

- `endpoints` parses the paths and options of requests.
- `registry` implements kinds, writes and admission.
- `builtin` describes the built-in kinds.
- `store` keeps the versions of objects and serves watches.
- `apply` determines which field manager owns a field.

`garbage` and `workloads` stand in for the controllers of Kubernetes.
"""
