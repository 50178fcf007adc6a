apiVersion: example.com/v1
kind: Setting
metadata:
  name: greeting
spec:
  value: Hello
