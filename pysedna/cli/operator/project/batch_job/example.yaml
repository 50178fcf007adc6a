apiVersion: example.com/v1
kind: Batch
metadata:
  name: resize-images
spec:
  parts: 3
  template:
    metadata:
      annotations:
        simulate.pysedna.io/run-seconds: "10" # only simulated nodes read this annotation
    spec:
      containers:
        - name: main
          image: busybox:1.37
          command: [sh, -c, 'echo "part $PART of $PARTS"; sleep 10']
