"""The rules by which a new model or template reaches the workers that serve requests. Nothing here does I/O.

A *site* is one such worker: a Deployment of a service, or the inference pod of a learning job. Two controllers work
together, and each writes only its own records:

- The controller of a job runs the rules in `site`. A site prepares its replacement, puts the new worker on trial, and
  goes back to the template that last worked if the trial fails.
- The controller of Models runs the rules in `waves`. These rules give *tickets* to a few sites at a time, and halt the
  rollout when a site has to go back. A worker that serves a Model is replaced only with a ticket.

A site records that it uses its ticket, and only then replaces its worker. Each write of a record requires the
resourceVersion that the writer has read, so no place in a wave is given away twice, even by two managers.

The module `records` describes what the controllers store, and `progress` summarizes a rollout for people.
"""
