"""The commands for Sedna jobs: demo, validate, manager, status and tunnel."""
