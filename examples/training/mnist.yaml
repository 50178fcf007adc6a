apiVersion: example.com/v1
kind: TrainingJob
metadata:
  name: mnist
spec:
  workers: 2
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      annotations:
        # Only simulated nodes read these annotations. With the exit code 1, you can watch the retries.
        simulate.pysedna.io/run-seconds: "30"
        simulate.pysedna.io/exit-code: "0"
    spec:
      containers:
        - name: trainer
          image: busybox:1.37
          command: [sh, -c, 'echo "rank $RANK of $WORLD_SIZE, with the master at $MASTER_ADDR"; sleep 30']
