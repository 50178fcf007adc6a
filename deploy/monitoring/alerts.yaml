# docs/sedna/operating.md says for each alert what it means and what to do.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: pysedna-manager
spec:
  groups:
    - name: pysedna
      rules:
        - alert: PysednaNoLeader
          expr: absent(leader_election_master_status{name="pysedna-manager"} == 1)
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: No manager leads, so no job is started or changed
        - alert: PysednaCacheOutdated
          expr: max by (pod, name) (informer_lag_seconds{job=~".*pysedna-manager"}) > 660 # a healthy watch may be silent for 10 minutes
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.pod }} has received nothing about {{ $labels.name }} for more than 11 minutes"
        # Other operators export pysedna_objects too. The controllers named edge-* count the learning jobs a second time.
        - alert: PysednaObjectStalled
          expr: sum by (controller, reason) (pysedna_objects{job=~".*pysedna-manager",controller!~"edge-.*",stalled="true"}) > 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} objects of the controller {{ $labels.controller }} are stalled with the reason {{ $labels.reason }}"
        - alert: PysednaObjectFailing
          expr: >-
            sum by (controller, reason) (
              pysedna_objects{job=~".*pysedna-manager",controller!~"edge-.*",stalled="false",ready="False",reason!~"Downloading|WaitingForWave|Suspended"}
              or pysedna_objects{job=~".*pysedna-manager",reason="ReconcileFailed"}
            ) > 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} objects of the controller {{ $labels.controller }} are not ready, with the reason {{ $labels.reason }}"
        - alert: PysednaWorkerHangs
          expr: max by (pod, name) (workqueue_longest_running_processor_seconds{job=~".*pysedna-manager"}) > 300
          labels:
            severity: warning
          annotations:
            summary: "A reconcile of the controller {{ $labels.name }} has taken more than 5 minutes"
        - alert: PysednaLeadersCanOverlap
          expr: min by (pod) (leader_election_margin_seconds{name="pysedna-manager"}) < 0
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.pod }} was paused for so long that two managers could have acted at once"
        - alert: PysednaEdgeNodeDisconnected
          expr: max by (node) (pysedna_edge_connected) == 0
          for: 30m
          labels:
            severity: warning
          annotations:
            summary: "The local controller of {{ $labels.node }} has not been connected for 30 minutes"
