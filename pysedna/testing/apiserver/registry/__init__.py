"""What a request means: kinds and their schemas, writes, patches, subresources and tables."""
