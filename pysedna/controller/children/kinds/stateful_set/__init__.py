"""Changes a StatefulSet without losing its PersistentVolumeClaims or restarting its pods.

- `steps` has `StatefulSetRules`, which runs the steps in order.
- `claim_requests`, `pod_requests` and `records` send the requests for claims, pods and the records of a replacement.

The other modules only plan the requests:

- `claims`: enlarging the claims, the messages about a resize, and removing the claims' owner references.
- `replacing`: when a StatefulSet may be replaced, and what its successor inherits.
- `pods`: which pods the successor can adopt, and how they are held during a replacement.
"""
