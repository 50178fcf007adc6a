"""Server-side apply as pure functions: which manager owns which field, and what an object becomes when one is applied.

- `schema`: how managers share the values of a type (`Schema`), from a CustomResourceDefinition or the built-in types
- `fields`: sets of fields, and the fields in which two objects differ
- `merging`: merges an applied configuration into an object, and removes fields from one
- `ownership`: `metadata.managedFields` after a write or an apply, and conflicts
"""
