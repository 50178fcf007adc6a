"""The files of a commit, and which of them a Model needs.

A repository often has the same model several times: in several formats, and in several precisions of one format. A
worker loads only one of these variants, and the unused variants can be ten times as large.

- If the URL has patterns, the Model needs exactly the files that match them.
- Otherwise the Model needs the weights in its format, and all files that are not weights, such as the tokenizer. If the
  weights exist in several precisions, we take the file whose name does not mention a precision. If all the names
  mention a precision, we cannot choose, and the download fails.
"""

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase
from posixpath import basename, dirname

from pysedna.sedna.downloader.listing import File
from pysedna.sedna.downloader.outcome import DownloadError, Failure

# Patterns for the paths of weight files in each format. A file has the format of the first pattern that matches. The
# patterns for `.bin` are narrow, because many `.bin` files hold other data, such as the voices of a speech model.
_FORMATS = {
    "coreml": r"\.mlmodel$|\.ml(package|modelc)/.*",
    "openvino": r"openvino_[^/]*\.(bin|xml)$",
    "safetensors": r"\.safetensors$",
    "gguf": r"\.gguf$",
    "onnx": r"\.(onnx([._]data(_\d+)?)?|ort)$",
    "pytorch": r"model[^/]*\.bin$|\.(pt|pth|ckpt)$",
    "tensorflow": r"\.(h5|keras|pb)$",
    "tflite": r"\.tflite$",
    "flax": r"\.msgpack$",
    "rust": r"\.ot$",
}
_SUFFIX = re.compile(r"\.(onnx\.data\w*|ml(package|modelc)/.*|\w+)$", re.IGNORECASE)
_CHECKPOINT = re.compile(r"checkpoint-\d+/")  # a folder with an intermediate state that was saved during training
_PART = re.compile(r"-\d+-of-\d+")
# Matches a precision between separators in a path: fp16, int8, quantized, O3, qint8_avx512, q4f16, Q4_K_M, UD-IQ2_XS...
_PRECISION = re.compile(
    r"(?:^|[/._-])(?:(?:bf|fp?)(?:8|16|32)|u?int[48]|bnb4|quantized|o[1-4]|qu?int8\w*|(?:ud-)?[it]?q\d\w*)(?=[/._-]|$)",
    re.IGNORECASE,
)


def select(files: Sequence[File], patterns: Sequence[str], format: str) -> list[File]:
    """Return the files that a Model needs. If neither patterns nor a format are given, return all files.

    :raises DownloadError: the repository lacks the files, or has them in several precisions.
    """
    if patterns:
        for pattern in patterns:
            if not any(_matches(file, pattern) for file in files):
                raise DownloadError(Failure.NO_FILES, f"no file matches {pattern}; the commit has {_names(files)}")
        return [file for file in files if any(_matches(file, pattern) for pattern in patterns)]
    if not files:
        raise DownloadError(Failure.NO_FILES, "the commit has no files")
    return (
        _in_format([file for file in files if not _CHECKPOINT.match(file.path)], format.lower()) if format else [*files]
    )


def _in_format(files: Sequence[File], format: str) -> list[File]:
    """Return the weights in `format`, and all files that are not weights.

    If `format` is not a known format, it is treated as the file name extension of the weights.
    """
    formats = {file: _format_of(file) for file in files}
    if format in _FORMATS:
        weights = [file for file in files if formats[file] == format]
    else:
        weights = [file for file in files if file.path.lower().endswith(f".{format}")]
    if not weights:
        raise DownloadError(Failure.NO_FILES, f"no weights have the format {format}; the commit has {_names(files)}")
    if format == "safetensors":
        # A component of a model (a folder with its own config.json) might have only PyTorch weights. The libraries that
        # load the model then fall back to the component's pytorch_model.bin, so include that file.
        folders = {dirname(file.path) for file in files if basename(file.path) == "config.json"}
        folders -= {dirname(file.path) for file in weights}
        weights += [
            file for file in files if basename(file.path) == "pytorch_model.bin" and dirname(file.path) in folders
        ]
    # Some publishers add a second copy of the weights, named `consolidated*`, for their own library. Skip that copy.
    weights = [file for file in weights if not basename(file.path).startswith("consolidated")] or weights
    needed = _in_one_precision(weights)
    return [file for file in files if file in needed or not (formats[file] or file.path.lower().endswith(f".{format}"))]


def _format_of(file: File) -> str | None:
    return next((name for name, pattern in _FORMATS.items() if re.search(pattern, file.path, re.IGNORECASE)), None)


def _matches(file: File, pattern: str) -> bool:
    return fnmatchcase(file.path, pattern) or fnmatchcase(file.path, f"{pattern.rstrip('/')}/*")


def _in_one_precision(weights: Sequence[File]) -> set[File]:
    """Return the weight files to download, choosing a single precision for each part of the model."""
    # Group the weight files by the part of the model, which is the file name without the precision. Then group the
    # files of each part by precision. For example, encoder_fp16.onnx and encoder_int8.onnx are two variants of the part
    # "encoder".
    parts: dict[str, dict[str, list[File]]] = {}
    for file in weights:
        name = _PART.sub("", _SUFFIX.sub("", file.path))
        parts.setdefault(_PRECISION.sub("", name).lstrip("/"), {}).setdefault(name, []).append(file)
    needed: set[File] = set()
    for plain, variants in parts.items():
        first_files = [files[0] for files in variants.values()]
        if plain not in variants and len(variants) > 1:
            raise DownloadError(Failure.AMBIGUOUS, f"the URL must name one of {_names(first_files)}")
        needed.update(variants.get(plain) or next(iter(variants.values())))
    return needed


def _names(files: Sequence[File], limit: int = 30) -> str:
    more = f" and {len(files) - limit} more" if len(files) > limit else ""
    return ", ".join(file.path for file in files[:limit]) + more
