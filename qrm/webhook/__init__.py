"""The rules and the configuration of the admission webhook that rejects pods with an invalid `oom_priority`.

The command `pysedna webhook` runs the webhook.
"""

from qrm.webhook.manifests import PATH, manifests
from qrm.webhook.rules import Decision, Rules

__all__ = ["PATH", "Decision", "Rules", "manifests"]
