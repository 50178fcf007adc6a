"""The real Helm, Argo CD and Prometheus install and watch operators on one real control plane: `make test-platform`.

Argo CD listens on all addresses, so everything runs in a network namespace that has only a loopback interface.

- The operators run from their generated Deployments, as pods on a process node, with the token of their own
  ServiceAccount. A process node has no images and cannot change the user. So the webhook in `images` points each of
  these pods to the operator's source file, and removes the pod's security context. All other pods are simulated.
- Argo CD consists of its application controller, its repository server and a Redis. It reads plain manifests from a
  local git repository.
- Prometheus runs without the Prometheus Operator. The module `prometheus` translates the installed PodMonitor into a
  scrape configuration, and passes on the rules of the installed PrometheusRule unchanged.
- The CRDs of Argo CD and of the Prometheus Operator are stand-ins that accept any fields.

The command installs the programs into `build/`. After a run, the folder `platform0` in pytest's temporary directory
has the logs of Argo CD, of Prometheus and of the remaining pods.
"""
