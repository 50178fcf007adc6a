"""`SharedCertificate`: the TLS certificate that all manager replicas present to edge nodes, and that all nodes trust.

The first leader creates the certificate and stores it in a Secret. The nodes must not get the private key, so they
mount a ConfigMap that contains only the certificate.
"""

import base64
import ssl
import tempfile

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from informers import NotFoundError, ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Manager
from pysedna.serving.certificates import new_certificate

CERTIFICATE, KEY = "tls.crt", "tls.key"


class SharedCertificate:
    """A certificate that is stored in a Secret and published in a ConfigMap, both identified by `key`.

    After `load` has been called, `context` is the TLS context for the server.
    """

    def __init__(self, manager: Manager, key: ObjectKey) -> None:
        self._secrets, self._maps = manager.client.resource(SECRET), manager.client.resource("v1", "ConfigMap")
        self._key, self.context = key, ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        manager.permit(SECRET, "get", "create", namespace=key.namespace)
        manager.permit(("v1", "ConfigMap"), "create", "patch", namespace=key.namespace)

    def load(self) -> None:
        """Load the Secret into `context`, and publish the certificate in the ConfigMap.

        If the Secret does not exist, it is first created with a self-signed certificate that never expires.

        Raises the errors of the Kubernetes client. Raises OSError if the Secret does not contain a certificate and the
        matching private key.
        """
        metadata = {"name": self._key.name, "namespace": self._key.namespace}
        try:
            secret = self._secrets.get(self._key)
        except NotFoundError:
            files = zip((CERTIFICATE, KEY), new_certificate("pysedna-manager"), strict=True)
            data = {name: base64.b64encode(pem).decode() for name, pem in files}
            secret = self._secrets.create({"metadata": metadata, "type": "kubernetes.io/tls", "data": data})
        chain, key = (base64.b64decode(secret.get("data", {}).get(name, "")) for name in (CERTIFICATE, KEY))
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(chain + b"\n" + key)
            try:
                self.context.load_cert_chain(file.name, password="")
            except ssl.SSLError as error:
                expected = f"a certificate in {CERTIFICATE} and its private key in {KEY}"
                raise OSError(f"Secret {self._key}: expected {expected}: {error}") from error
        # The Secret may hold a certificate chain. Publish only the server's own certificate, not its issuer's. The TLS
        # proxy on each node (`Tunnel`) trusts what is published and does not check host names. If the proxy trusted the
        # issuer, any server with a certificate from that issuer could pose as the manager.
        public = {CERTIFICATE: x509.load_pem_x509_certificate(chain).public_bytes(Encoding.PEM).decode()}
        try:
            self._maps.patch(self._key, {"data": public})
        except NotFoundError:
            self._maps.create({"metadata": metadata, "data": public})
