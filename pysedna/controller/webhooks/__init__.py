"""Admission and conversion webhooks as a manager declares them. No I/O: `pysedna.admission` serves them."""
