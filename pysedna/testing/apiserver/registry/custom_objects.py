"""The store's hooks for custom objects: validation, and the change between the served and the stored version."""

import logging

from informers import Json
from pysedna.testing.apiserver.registry.kinds import Kind
from pysedna.testing.apiserver.registry.schema import StructuralSchema
from pysedna.testing.apiserver.registry.schema.decoding import with_integers
from pysedna.testing.apiserver.store import Hooks, invalid
from pysedna.testing.apiserver.store.naming import metadata_problems

_log = logging.getLogger(__name__)


class CustomObjects:
    """The rules for the objects of one CustomResourceDefinition.

    :param served: the versions that the definition serves
    :param unchecked: collects the kind and the text of each CEL rule or pattern that is skipped in a write
    """

    def __init__(self, definition: Json, served: list[Kind], unchecked: set[tuple[str, str]]) -> None:
        self._resource = served[0].resource
        self._served = {kind.api_version: kind for kind in served}
        self._unchecked = unchecked
        self._schemas = {
            f"{self._resource.group}/{version['name']}": StructuralSchema(version["schema"]["openAPIV3Schema"])
            for version in definition["spec"]["versions"]
        }
        self.hooks = Hooks(self._validate, to_served=self._to_served, to_stored=self._to_stored)

    def _validate(self, obj: Json, old: Json | None, subresource: str | None) -> Json:
        resource, schema = self._resource, self._schemas[obj["apiVersion"]]
        problems = [*metadata_problems(resource, obj["metadata"]), *schema.problems(obj, old, subresource)]
        for rule, why in schema.skipped_rules.items():
            if (resource.kind, rule) not in self._unchecked:
                self._unchecked.add((resource.kind, rule))
                _log.warning("%s: only a real API server checks the rule %r: %s", resource.kind, rule, why)
        if problems:
            raise invalid(resource.group, resource.kind, obj["metadata"]["name"], problems)
        return obj

    def _to_served(self, stored: Json, api_version: str) -> Json:
        kind = self._served.get(api_version)
        return stored if kind is None else kind.serve(stored)

    def _to_stored(self, obj: Json) -> Json:
        """Return an object in the storage version, pruned and defaulted by the schema of that version."""
        schema = self._schemas[self._resource.api_version]
        stored = schema.default(schema.prune(obj)[0])
        body = {name: with_integers(value) for name, value in stored.items() if name != "metadata"}
        return stored | body | {"apiVersion": self._resource.api_version}
