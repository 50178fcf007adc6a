# The images of the two workers in service.yaml. Build them in the root of the repository:
#   docker build --file examples/language_models/Dockerfile --target cloud --tag transformers .
#   docker build --file examples/language_models/Dockerfile --target edge --tag edge-server .

FROM python:3.15-slim AS base
# The base image has no bytecode. Without this line, each start would compile the standard library again.
RUN python -m compileall -q -x site-packages /usr/local/lib/python3.15
COPY examples/language_models/requirements.txt /
RUN python -m venv /app && /app/bin/pip install --no-cache-dir --requirement /requirements.txt
# PyTorch asks for the name of the user and for a home directory, which this user does not have.
ENV PATH=/app/bin:$PATH USER=worker HOME=/tmp
USER 65532:65532
# As process 1, a worker would ignore SIGTERM while it loads its model. Python handles SIGINT from the start.
STOPSIGNAL SIGINT

FROM base AS cloud
ENTRYPOINT ["transformers"]

FROM base AS edge
COPY pysedna/sedna/worker.py /app/sedna_worker.py
COPY examples/language_models/edge_server.py /app/
ENTRYPOINT ["python", "/app/edge_server.py"]
