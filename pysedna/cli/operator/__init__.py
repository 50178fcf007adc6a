"""The commands that write, run and deploy an operator: new, models, run, manifests and diff."""
