"""The semantics of API requests: kinds and their schemas, writes, patches, subresources and tables."""
