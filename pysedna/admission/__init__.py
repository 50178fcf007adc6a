"""Admission webhooks: functions that allow, deny or change the objects that are written to a cluster.

An `AdmissionServer` serves them over HTTPS. It runs on its own, or as a runnable of a `pysedna.controller.Manager`.
"""

from informers.extras import needs_extra
from pysedna.admission.certificate import Certificate

with needs_extra("webhook", "a webhook"):
    from pysedna.admission.review import Handler, Request, Response, allow, deny, patch
    from pysedna.admission.server import AdmissionServer

__all__ = ["AdmissionServer", "Certificate", "Handler", "Request", "Response", "allow", "deny", "patch"]
