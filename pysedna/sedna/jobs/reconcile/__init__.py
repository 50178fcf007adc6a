"""Brings the children and the status of a job in line with its spec, the same way for every kind of job.

`controller` is the entrance, and runs the five steps of a reconcile. `job_kind` describes a kind to it, `watches` and
`batching` say when it runs, and `memory` is what it keeps between reconciles.

1. Observe: `observer` reads the caches into the types of `observed`. `inputs` follows the job's Models and Datasets.
2. Choose the templates: `site_records` reads and stores the record of each site, through `record_store`. `rollouts`
   decides with it, `worker_health` says whether a template works, and `renumbering` finds workers that have shifted.
   `preparation` brings the files to a node first, and `pod_warnings` says why that does not begin.
3. Decide: `decision` asks the kind's `lifecycle` which workers should run, and `desired_children` builds the children.
   `evictions` delays replacements, and `deployment_holds` keeps a Deployment from creating pods meanwhile.
   `lost_pods` gets around pods on lost nodes. `takeover` adopts the pods of Sedna's Global Manager, with `matching`.
4. Carry out: `writer` applies the children, and the changes to pods that `pod_upkeep` lists.
5. Report: `service_status` is for services. `job_status` is for jobs that run to completion, and is based on
   `job_progress` and the record in `succeeded_workers`. `readiness` decides on the conditions Ready and Stalled, and
   `crashes` on Crashing. `conditions` has the helpers for all of them.

`models` is the controller of Models, and `references` is what it shares with the controller of Datasets.
"""
