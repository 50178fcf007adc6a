# One Model, and a service that uses the Model at each of five sites. README.md explains how to run them.
apiVersion: v1
kind: List
items:
  - apiVersion: sedna.io/v1alpha1
    kind: Model
    metadata:
      name: features
      annotations:  # both are optional
        sedna.io/max-unavailable: "2"  # the default of 25% would be only one of five sites
        sedna.io/min-ready-seconds: "1"  # the default of 60 also catches a worker that fails later
    spec: {url: "http://store.default:8000/v1.json", format: json}
  - apiVersion: sedna.io/v1alpha1
    kind: FeatureExtractionService
    metadata: {name: site-1}
    spec:
      model: {name: features}
      template:
        spec:
          nodeName: site-1
          containers: &containers
            - name: worker
              image: features
              # Only one pod can have the host port, so the old worker has to stop before the new worker starts.
              ports: [{containerPort: 6000, hostPort: 6000}]
              readinessProbe: {tcpSocket: {port: 6000}, periodSeconds: 1}
  - apiVersion: sedna.io/v1alpha1
    kind: FeatureExtractionService
    metadata: {name: site-2}
    spec: {model: {name: features}, template: {spec: {nodeName: site-2, containers: *containers}}}
  - apiVersion: sedna.io/v1alpha1
    kind: FeatureExtractionService
    metadata: {name: site-3}
    spec: {model: {name: features}, template: {spec: {nodeName: site-3, containers: *containers}}}
  - apiVersion: sedna.io/v1alpha1
    kind: FeatureExtractionService
    metadata: {name: site-4}
    spec: {model: {name: features}, template: {spec: {nodeName: site-4, containers: *containers}}}
  - apiVersion: sedna.io/v1alpha1
    kind: FeatureExtractionService
    metadata: {name: site-5}
    spec: {model: {name: features}, template: {spec: {nodeName: site-5, containers: *containers}}}
