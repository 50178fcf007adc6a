"""Puts the deletion marker of an `App` into the states that a fake client without a garbage collector never reaches."""

from tests.controller.children.apps import App

MARKER = ("apps/v1", "ControllerRevision")


def remove_marker(app: App) -> None:
    """Make the App look as if its operator had never been allowed to create a deletion marker."""
    confirmations = [name for name in app.get().annotations if name.startswith("marker.pysedna.io/")]
    assert confirmations
    app.edit(app.kind, {"metadata": {"annotations": dict.fromkeys(confirmations)}})
    app.client.resource(MARKER).delete_collection(namespace=app.namespace)


def orphan_marker(app: App) -> None:
    """Remove the owner reference of the marker, as the garbage collector does for a deletion with the policy Orphan."""
    [marker] = app.client.resource(MARKER).list(namespace=app.namespace)
    app.client.resource(MARKER).patch(marker.key, {"metadata": {"ownerReferences": None}})
