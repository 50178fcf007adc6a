apiVersion: example.com/v1
kind: Page
metadata: {name: home, namespace: default}
spec: {title: Hello}
