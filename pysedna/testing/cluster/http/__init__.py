"""The HTTP server of the embedded cluster: request handling, watch responses, response formats, discovery."""
