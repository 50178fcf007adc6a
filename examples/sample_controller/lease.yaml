# Optional: if the Lease does not exist, the first leader waits 15 seconds before it starts.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: website-controller
  namespace: default
