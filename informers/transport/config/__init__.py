"""Says which server a client talks to, and as whom.

- `endpoint` defines the result, an `Endpoint`, and loads one from a pod's service account or from a URL.
- `kubeconfig` loads one from kubeconfig files, whose fields are in `kubeconfig_schema`.
- `official` takes one from another Kubernetes client.
- `exec_plugin` and `oidc` fetch the credentials that a kubeconfig refers to. `impersonation` acts as another user.
- `credentials` loads the configuration again, regularly and when requests fail.
"""
