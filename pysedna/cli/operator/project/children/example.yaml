apiVersion: example.com/v1
kind: BackupPlan
metadata:
  name: database
spec:
  volume: data
  hours: 6
