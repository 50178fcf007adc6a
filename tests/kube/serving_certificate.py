"""Where the API server of a `ControlPlane` keeps the certificate that it has generated."""

from pathlib import Path

from pysedna.testing import ControlPlane


def serving_certificate(plane: ControlPlane) -> tuple[Path, Path]:
    """Return the certificate for 127.0.0.1, followed by the authority that signed it, and its private key."""
    directory = plane.folder / "certificates"
    return directory / "apiserver.crt", directory / "apiserver.key"
