"""The HTTPS server for the webhooks that are declared with `pysedna.controller.Manager.webhook`.

`pysedna run` starts this server for you. Use `serve_webhooks` in a program that creates its own manager, and
`pysedna.testing.local_webhooks` in a test.
"""

from pysedna.admission.certificate import Certificate
from pysedna.admission.serve import serve_webhooks

__all__ = ["Certificate", "serve_webhooks"]
