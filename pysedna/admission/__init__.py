"""Admission webhooks: functions that allow, deny or change the objects that are written to a cluster.

An `AdmissionServer` serves them over HTTPS. It runs on its own, or as a runnable of a `pysedna.controller.Manager`.
"""

from pysedna.admission.certificate import Certificate

try:
    from pysedna.admission.review import Handler, Request, Response, allow, deny, patch
    from pysedna.admission.server import AdmissionServer
except ModuleNotFoundError as error:
    if (error.name or "").partition(".")[0] not in ("aiohttp", "jsonpatch"):
        raise
    message = f"a webhook needs {error.name}, which is not installed: run pip install '.[webhook]' in your checkout"
    raise ModuleNotFoundError(message, name=error.name, path=error.path) from None

__all__ = ["AdmissionServer", "Certificate", "Handler", "Request", "Response", "allow", "deny", "patch"]
