"""Upgrades from an earlier commit to the checkout: `make test-upgrade FROM=commit`. No other command collects them.

The command installs the commit with its dependencies into `build/upgrade/`. On a real control plane, the commit runs
the shop example, an operator with Jobs and a database, an add-on and the Sedna manager, and stops during a rollout. The
checkout then takes over, with the upgrade `steps` of UPGRADING.md. Each version has its own roles.

The tests fail if the upgrade restarts, repeats or deletes anything, if the rollout does not end, or if an object can no
longer be deleted.
"""
