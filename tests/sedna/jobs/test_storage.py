"""Storage of workers: host paths, downloads, credentials, and what upstream got wrong with them."""

import re
from dataclasses import replace

import pytest

from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.storage import Credential, Storage, StorageLocation, credential, storage


def made(*sources: StorageLocation) -> Storage:
    result = storage(sources)
    assert isinstance(result, Storage), result
    return result


def rejected(*sources: StorageLocation) -> Problem:
    result = storage(sources)
    assert isinstance(result, Problem), result
    return result


def environment(result: Storage) -> dict[str, object]:
    return {variable["name"]: variable.get("value", variable.get("valueFrom")) for variable in result.environment}


KEYS = Credential("keys", "https://store:9000")


def test_a_host_file_is_mounted_through_its_parent_directory() -> None:
    result = made(StorageLocation("MODEL_URL", "/models/big/frozen.pb"))
    (volume,) = result.volumes
    assert volume["hostPath"] == {"path": "/models/big", "type": "Directory"}
    assert volume["name"].startswith("models-big-")
    assert result.mounts == [{"name": volume["name"], "mountPath": "/home/data/models/big"}]
    assert environment(result) == {"MODEL_URL": "/home/data/models/big/frozen.pb", "DATA_PATH_PREFIX": "/home/data"}


def test_a_path_with_a_slash_at_its_end_is_a_directory_and_is_mounted_itself() -> None:
    result = made(StorageLocation("MODEL_URL", "/models/big/"))
    assert result.volumes[0]["hostPath"]["path"] == "/models/big"
    assert result.mounts[0]["mountPath"] == "/home/data/models/big"
    assert environment(result)["MODEL_URL"] == "/home/data/models/big"


@pytest.mark.parametrize("url", ["/", "//", "/.", "/etc", "/etc/kubernetes/x", "/data/x?/../../etc/x", "/data/#/../.."])
def test_the_root_and_the_system_directories_of_the_node_are_not_mounted(url: str) -> None:
    assert rejected(StorageLocation("MODEL_URL", url)).reason == "HostPathForbidden"


@pytest.mark.parametrize("url", ["/model", "/m.pb", "/opt/model"])
def test_a_path_is_mounted_itself_if_its_directory_is_forbidden(url: str) -> None:
    result = made(StorageLocation("MODEL_URL", url))
    assert [volume["hostPath"] for volume in result.volumes] == [{"path": url, "type": ""}]
    assert result.mounts[0]["mountPath"] == environment(result)["MODEL_URL"] == f"/home/data{url}"


def test_two_paths_that_look_alike_are_two_volumes() -> None:
    result = made(StorageLocation("A", "/a_b/x"), StorageLocation("B", "/a-b/x"))
    first, second = result.volumes
    assert first["name"] != second["name"]
    assert {volume["hostPath"]["path"] for volume in result.volumes} == {"/a_b", "/a-b"}


def test_a_directory_with_several_users_is_mounted_once() -> None:
    result = made(
        StorageLocation("A", "/models/one.pb"),
        StorageLocation("B", "/models/two.pb"),
        StorageLocation("C", "/models//three.pb"),
    )
    assert len(result.volumes) == len(result.mounts) == 1
    assert environment(result)["C"] == "/home/data/models/three.pb"


def test_a_long_path_gives_a_valid_volume_name() -> None:
    result = made(StorageLocation("A", "/" + "Ünï_code/" * 30 + "x"))
    name = result.volumes[0]["name"]
    assert len(name) <= 63
    assert name.replace("-", "").isalnum()
    assert name == name.lower()
    assert name.isascii()


def test_each_url_is_downloaded_by_one_init_container_that_has_only_its_own_keys() -> None:
    model = StorageLocation("MODEL_URL", "s3://bucket/dir/m.pb", download=True, credential=KEYS)
    result = made(
        model,
        StorageLocation("OTHER", "https://host:8443/x.bin?token=1", download=True),
        replace(model, variable="AGAIN"),
        StorageLocation("BUCKET", "s3://all", download=True, credential=Credential("other", "https://elsewhere")),
    )
    assert [(each["name"], each["args"][0], each["args"][2]) for each in result.init_containers] == [
        ("sedna-download-0", "s3://bucket/dir/m.pb", "/downloads/bucket/dir"),
        ("sedna-download-1", "https://host:8443/x.bin?token=1", "/downloads/host:8443"),
        ("sedna-download-2", "s3://all", "/downloads/all"),
    ]
    container, public, _ = result.init_containers
    assert container["image"] == "pysedna-downloader:0.1.0"
    assert (container["env"], public.get("env")) == (KEYS.environment(), None)
    assert result.volumes == [{"name": "sedna-storage-initializer", "emptyDir": {}}]
    assert container["volumeMounts"] == [{"name": "sedna-storage-initializer", "mountPath": "/downloads"}]
    assert result.mounts == [{"name": "sedna-storage-initializer", "mountPath": "/downloads", "readOnly": True}]
    assert environment(result) == {
        "MODEL_URL": "/downloads/bucket/dir/m.pb",
        "OTHER": "/downloads/host:8443/x.bin",
        "AGAIN": "/downloads/bucket/dir/m.pb",
        "BUCKET": "/downloads/all",
    }, "the worker needs no keys for what is fetched before it"


def test_a_url_that_the_worker_opens_itself_is_passed_on_with_the_keys() -> None:
    result = made(StorageLocation("MODEL_URL", "s3://bucket/m.pb", credential=KEYS))
    assert not result.init_containers
    assert not result.volumes
    assert environment(result) == {
        "MODEL_URL": "s3://bucket/m.pb",
        "S3_ENDPOINT_URL": "https://store:9000",
        "ACCESS_KEY_ID": {"secretKeyRef": {"name": "keys", "key": "ACCESS_KEY_ID"}},
        "SECRET_ACCESS_KEY": {"secretKeyRef": {"name": "keys", "key": "SECRET_ACCESS_KEY"}},
    }


def test_keys_are_not_given_out_for_urls_that_need_none() -> None:
    result = made(
        StorageLocation("A", "https://host/x", credential=KEYS), StorageLocation("B", "/data/x", credential=KEYS)
    )
    assert set(environment(result)) == {"A", "B", "DATA_PATH_PREFIX"}


def test_an_unknown_scheme_is_passed_on_as_it_is() -> None:
    result = made(StorageLocation("A", "hdfs://name/x", download=True))
    assert (environment(result), result.volumes, result.init_containers) == ({"A": "hdfs://name/x"}, [], [])


def test_an_index_file_on_the_node_is_read_by_the_init_container_only() -> None:
    result = made(StorageLocation("A", "/data/index.txt", indirect=True, credential=KEYS))
    (container,) = result.init_containers
    assert container["args"][::2] == ["/home/data/data/index.txt", "/downloads/data", "--index"]
    assert [mount["mountPath"] for mount in container["volumeMounts"]] == ["/downloads", "/home/data/data"]
    assert [mount["mountPath"] for mount in result.mounts] == ["/downloads"]
    assert environment(result) == {"A": "/downloads/data/index.txt"}


@pytest.mark.parametrize(
    ("url", "says"),
    [
        ("models/m.pb", "absolute path"),
        ("$data_url", "absolute path"),
        ("/models/../etc/shadow", r"'\.\.'"),
        ("s3://bucket/../../etc/x", r"'\.\.'"),
        ("s3:///x", "no bucket"),
        ("https:///x", "no host"),
        ("http://[bad", "has an invalid host"),
    ],
)
def test_a_url_that_cannot_work_is_a_problem_that_names_it(url: str, says: str) -> None:
    problem = rejected(StorageLocation("MODEL_URL", url, download=True))
    assert problem.reason == "InvalidURL"
    assert url in problem.message
    assert "MODEL_URL" in problem.message
    assert re.search(says, problem.message)


def test_two_stores_in_one_worker_are_a_problem_since_there_is_one_set_of_variables() -> None:
    other = Credential("other", "https://elsewhere")
    problem = rejected(
        StorageLocation("A", "s3://a/x", credential=KEYS), StorageLocation("B", "s3://b/x", credential=other)
    )
    assert problem.reason == "CredentialClash"
    assert "keys" in problem.message
    assert "other" in problem.message


def test_the_first_of_two_secrets_for_one_store_is_used() -> None:
    again = Credential("again", KEYS.endpoint)
    result = made(StorageLocation("A", "s3://a/x", credential=KEYS), StorageLocation("B", "s3://b/x", credential=again))
    assert environment(result)["ACCESS_KEY_ID"] == {"secretKeyRef": {"name": "keys", "key": "ACCESS_KEY_ID"}}


def test_the_annotations_of_a_secret_select_the_store() -> None:
    assert credential("s", {"s3-endpoint": "store"}) == Credential("s", "https://store")
    assert credential("s", {"s3-endpoint": "store", "s3-usehttps": "0"}) == Credential("s", "http://store")


def test_an_endpoint_with_a_scheme_is_reported_because_no_worker_could_use_it() -> None:
    problem = credential("keys", {"s3-endpoint": "http://minio:9000"})
    assert isinstance(problem, Problem)
    assert problem.reason == "SecretInvalid"
    assert "expected HOST[:PORT]" in problem.message


@pytest.mark.parametrize("annotations", [{}, {"s3-endpoint": ""}])
def test_a_secret_without_annotations_is_a_problem_of_the_job_and_not_of_the_manager(
    annotations: dict[str, str],
) -> None:
    problem = credential("s", annotations)
    assert isinstance(problem, Problem)
    assert problem.reason == "SecretInvalid"
