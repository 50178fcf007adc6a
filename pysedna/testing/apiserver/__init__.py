"""The rules of the Kubernetes API server, without sockets. The embedded cluster and `FakeClient` are built on them.

From the top: `endpoints` (paths and options), `registry` (kinds, writes and admission), `builtin` (the built-in kinds),
`store` (versions and watches) and `apply` (who owns a field). `garbage` and `workloads` stand in for the controllers
of Kubernetes.
"""
