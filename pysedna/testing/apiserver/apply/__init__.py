"""Pure functions for server-side apply, which compute field ownership and the result of applying a configuration.

In this package, a "manager" is a field manager, that is, an entry of `metadata.managedFields`.

- `schema` describes whether the values of a type are owned as a whole or field by field. A `Schema` comes from a
  CustomResourceDefinition or from the built-in types.
- `fields` implements sets of fields, and finds the fields in which two objects differ.
- `merging` merges an applied configuration into an object, and removes fields from an object.
- `ownership` computes `metadata.managedFields` after a write or an apply, and detects conflicts.
"""
