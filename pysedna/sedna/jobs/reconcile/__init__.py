"""Brings the children and the status of a job in line with its spec, the same way for every kind of job."""
