apiVersion: example.com/v2
kind: CronJob
metadata:
  name: report
spec:
  schedule:
    minute: "*/1"
  concurrencyPolicy: Replace
  job:
    template:
      spec:
        containers:
          - name: main
            image: busybox
            command: [date]
