"""The commands find the same objects in a file or folder as `kubectl apply -f`, which confirms each row of `FORMS`."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from informers import YAMLError, yaml
from pysedna.cli import cli
from pysedna.cli.common import Failure
from pysedna.cli.manifest_files import read_files
from tests.support.command_line import CliRunner
from tests.support.kubectl import require_kubectl

REJECTED = None


def crd(name: str, note: str = "北") -> dict[str, Any]:
    """Return an object that both `validate` and `models` can use."""
    schema = {"openAPIV3Schema": {"type": "object", "description": note}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{name}s.example.com", "labels": {"team": "a"}},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": name.upper(), "plural": f"{name}s"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def listed(items: object, kind: str = "List", api_version: str = "v1") -> str:
    return json.dumps({"apiVersion": api_version, "kind": kind, "items": items})


@dataclass
class Form:
    content: str | bytes | dict[str, str]  # a dict is a folder
    objects: list[dict[str, Any]] | None
    kubectl: list[dict[str, Any]] | str | None = "same"  # only for the cases in docs/reference/differences.md

    def save(self, folder: Path) -> str:
        files = self.content if isinstance(self.content, dict) else {"saved.txt": self.content}
        for name, content in files.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return str(folder if isinstance(self.content, dict) else folder / "saved.txt")


A, B, C = map(crd, "abc")
YA, YB, YC = (yaml.dump(each).replace('"\\u5317"', "北") for each in (A, B, C))
JA, JB, JC = (json.dumps(each, ensure_ascii=False) for each in (A, B, C))
BOTH = f"{YA}---\n{YB}"
UNTYPED = {"metadata": A["metadata"], "spec": A["spec"]}
FORMS = {
    "UTF-8": Form(BOTH, [A, B]),
    "UTF-8 with a BOM": Form(BOTH.encode("utf-8-sig"), [A, B]),
    "a BOM in each document": Form(f"\ufeff{YA}---\n\ufeff{YB}", [A, B]),
    "UTF-16 from PowerShell": Form(f"\ufeff{BOTH}".replace("\n", "\r\n").encode("utf-16-le"), [A, B]),
    "UTF-16, big-endian": Form(f"\ufeff{BOTH}".encode("utf-16-be"), [A, B]),
    "JSON in UTF-16": Form((JA + JB).encode("utf-16"), [A, B]),
    "a comment in GBK": Form("# 北区\n".encode("gbk") + YA.encode(), [A]),
    "a value in Latin-1": Form(YA.replace("北", "café au lait").encode("latin-1"), [crd("a", "caf\ufffd au lait")]),
    "CRLF": Form(BOTH.replace("\n", "\r\n"), [A, B]),
    "CR": Form(YA.replace("\n", "\r"), [A]),
    "a control character": Form(YA + "\x1a", REJECTED),
    "empty documents": Form(f"---\n# nothing\n---\n{YA}---\n---", [A]),
    "comments after separators": Form(f"{YA}--- # b\n{YB}---#c\n{YC}", [A, B, C]),
    "an object after a separator": Form(f"{YA}--- {JB}", REJECTED),
    "a longer separator": Form(f"{YA}----\n{YB}", REJECTED),
    "an end marker": Form(f"{YA}...\n---\n{YB}", [A, B]),
    "a directive": Form(f"%YAML 1.1\n---\n{YA}", REJECTED),
    "no objects": Form("# nothing\n", []),
    "JSON with tabs": Form("\t" + json.dumps(A, indent="\t") + "\n\t\n", [A]),
    "JSON with an escaped emoji": Form(json.dumps(crd("a", "😀")) + JB, [crd("a", "😀"), B]),
    "JSON with a trailing comma": Form(JA[:-1] + ",}", [A]),
    "JSON lines": Form(f"{JA}\r\n{JB}\r\n{JC}\r\n", [A, B, C]),
    "JSON objects without a gap": Form(JA + JB, [A, B]),
    "JSON objects with separators": Form(f"{JA}\n---\n{JB}\n---\n{JC}", [A, B, C]),
    "JSON objects with a comma": Form(f"{JA},{JB}", REJECTED),
    "YAML after one JSON object": Form(f"{JA}\n{YB}", [A, B]),
    "YAML after two JSON objects": Form(f"{JA}{JB}\n---\n{YC}", REJECTED),
    "a JSON array": Form(f"[{JA}]", REJECTED),
    "a List": Form(listed([A, B]) + JC, [A, B, C]),
    "an empty List": Form(listed([]) + listed(None) + JA, [A]),
    "a list from the API server": Form(listed([UNTYPED], f"{A['kind']}List", A["apiVersion"]), [A]),
    "a List in a List": Form(listed([json.loads(listed([A]))]), REJECTED),
    "items that are no list": Form(listed("a"), REJECTED),
    "a folder": Form({"a.yaml": YA, "b.yml": YB, "c.json": JC, "d.yaml": ""}, [A, B, C]),
    "a folder with hidden files": Form({".a.yaml": YA, ".yml": YB}, [A, B]),
    "a folder with other files": Form({"a.yaml": YA, "b.YAML": YB, "c.yaml.bak": YC, "README.md": "*"}, [A]),
    "a folder with folders": Form({"a.yaml": YA, "more/b.yaml": YB, "old.yaml/c.yaml": YC}, [A]),
    "a folder without manifests": Form({"a.txt": YA}, REJECTED),
    "JSON objects after a comment": Form(f"# both\n{JA}\n{JB}", REJECTED, kubectl=[A]),
    "an end marker as separator": Form(f"{YA}...\n{YB}", REJECTED, kubectl=[A]),
    "separators with CR": Form(BOTH.replace("\n", "\r"), REJECTED, kubectl=[A]),
    "UTF-16 without a BOM": Form(YA.encode("utf-16-le"), [A], kubectl=REJECTED),
    "UTF-32": Form(YA.encode("utf-32"), [A], kubectl=REJECTED),
}
each_form = pytest.mark.parametrize("form", FORMS.values(), ids=list(FORMS))


@each_form
def test_the_reader_finds_the_objects(form: Form, tmp_path: Path) -> None:
    try:
        found = [each.value for _, text in read_files([form.save(tmp_path)]) for each in yaml.load_objects(text)]
    except YAMLError, Failure:
        assert form.objects is REJECTED
    else:
        assert [each for each in found if isinstance(each, dict)] == (form.objects or [])


@pytest.mark.kube
@each_form
def test_kubectl_finds_the_same_objects(form: Form, tmp_path: Path) -> None:
    require_kubectl(34)
    # `kubectl label` shares its reader with `kubectl apply`, and needs no server. It has no label to remove here.
    command = ["kubectl", "label", "--local", "-f", form.save(tmp_path), "-o", 'jsonpath={@}{"\\n"}', "absent-"]
    done = subprocess.run(command, capture_output=True, env=os.environ | {"KUBECONFIG": os.devnull}, check=False)
    found = [json.loads(line) for line in done.stdout.splitlines() if line.startswith(b"{")]
    assert (REJECTED if done.returncode else found) == (form.objects if form.kubectl == "same" else form.kubectl)


@pytest.mark.slow
@each_form
def test_each_command_uses_all_objects_or_fails(form: Form, tmp_path: Path) -> None:
    validated, generated = (CliRunner().invoke(cli, [name, form.save(tmp_path)]) for name in ("validate", "models"))
    if form.objects:
        assert (validated.exit_code, generated.exit_code) == (0, 0)
        assert validated.stderr.startswith(f"checked {len(form.objects)} object")
        assert generated.stdout.count("(CustomResource") == len(form.objects)
    else:
        assert all(each.exit_code == 1 and each.stderr.startswith("error: ") for each in (validated, generated))


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"{JA}\n\n{JB}\n" + '{\n"kind": "Pod",\n"apiVersion": ""}', 6),
        (f"{JA}\n---\n# a\n---\nkind: Pod\napiVersion: ''", 6),
        ("---\nkind: List\nitems:\n- kind: Pod\n  apiVersion: ''", 5),
        ("---\n---\n\na: b: c", 4),
        (f"{JA}\n{JB}\n\n{{", 4),
    ],
)
def test_lines_are_counted_from_the_start_of_the_file(text: str, line: int) -> None:
    assert CliRunner().invoke(cli, ["validate", "-"], input=text).stdout.startswith(f"<stdin>:{line}: ")


def test_validate_says_what_it_has_checked_and_skipped(tmp_path: Path) -> None:
    folder = Form({"a.yaml": BOTH, "b.yml": "apiVersion: example.com/v1\nkind: Lamp"}, []).save(tmp_path)
    assert CliRunner().invoke(cli, ["validate", folder]).stderr.splitlines() == [
        "skipped 1 object of the unknown kind Lamp in example.com/v1",
        "checked 2 objects in 2 files: no mistakes found",
    ]


def test_text_from_a_file_cannot_forge_a_line_or_control_the_terminal(tmp_path: Path) -> None:
    folder = Form({"a\nb.json": json.dumps({"kind": "Pod\n\x1b[2J"})}, []).save(tmp_path)
    expected = rf"{folder}/a\nb.json:1: Pod\n\x1b[2J: apiVersion: Required value"
    assert CliRunner().invoke(cli, ["validate", folder]).stdout.splitlines() == [expected]


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["", "latin-1"])
def test_input_and_output_work_in_any_locale(encoding: str) -> None:
    locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", "PYTHONIOENCODING": encoding}

    def output(name: str, text: str) -> bytes:
        command, data = [sys.executable, "-m", "pysedna", name, "-"], text.encode("utf-16")
        return subprocess.run(command, input=data, env=os.environ | locale, capture_output=True, check=False).stdout

    assert "北".encode() in output("models", YA)
    assert output("validate", "kind: 北").endswith(b": apiVersion: Required value\n")
