# pysedna is not on PyPI, so it is installed from a checkout:
#   docker build --build-context pysedna=/path/to/pysedna --tag IMAGE .
FROM python:3.13-slim AS build
RUN python -m venv --without-pip /venv
COPY --from=pysedna . /src
RUN python -m pip --python /venv/bin/python install --no-cache-dir --constraint /src/constraints.txt '/src[models,tracing,webhook]'
COPY requirements.txt /
RUN python -m pip --python /venv/bin/python install --no-cache-dir --requirement /requirements.txt

FROM python:3.13-slim
COPY --from=build /venv /venv
ENV PATH=/venv/bin:$PATH
WORKDIR /app
COPY *.py ./
USER 65532:65532
CMD ["pysedna", "run", "controller.py"]
