# The knowledge base has no login, and unpickles what clients upload. So this policy admits no pod.
#
# The only clients are the workers of lifelong learning jobs. They use the host network, so they connect from the address
# of a node, and no pod selector matches them. The server's own node can always connect, and so can EdgeMesh's agent on
# that node, which relays the workers of other nodes. docs/sedna/deploying.md shows how to admit other nodes directly.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sedna-kb
  namespace: pysedna-system
spec:
  podSelector:
    matchLabels:
      app: sedna-kb
  policyTypes: [Ingress]
