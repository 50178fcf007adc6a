"""pysedna: a Kubernetes controller runtime for Python, and the controllers of the Sedna Global Manager.

Import from the subpackages: `controller` (the controller runtime), `admission` (webhooks), `testing` (fakes and a real
control plane), `localcluster` (a test cluster) and `sedna` (the Global Manager).
"""
