# The address of the edge worker, which stays the same when its pod is replaced. The manager creates only the cloud's.
apiVersion: v1
kind: Service
metadata: {name: chat-edge}
spec:
  selector:
    jointinferenceservice.sedna.io/name: chat
    jointinferenceservice.sedna.io/worker-type: edge
  ports:
    - {name: http, port: 8080}
