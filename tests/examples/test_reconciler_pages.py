"""The programs in the guides to reconcilers do what the pages say."""

import runpy
from typing import Any
from unittest.mock import Mock

import pytest
from lightkube.models.apps_v1 import Deployment
from lightkube.models.batch_v1 import Job
from lightkube.models.core_v1 import ConfigMap, Secret
from lightkube.models.networking_v1 import Ingress

from pysedna import Cancelled, Context, Manager, Result, TemporaryError, TerminalError, to_json
from pysedna.testing import FakeClient, reconcile_once
from tests.examples.test_documents import ROOT, python_blocks

KEY = "default/blog"
SITE, BLOG = ("example.com/v1", "Site"), ("example.com/v1", "Blog")
COMPLETE = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
POD = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web:1"}]}}
WEB = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": POD},
}


def shown(page: str, until: str) -> dict[str, Any]:
    """The names that a page has defined after its first Python block that contains `until`."""
    names: dict[str, Any] = {"__name__": "example"}
    for block in python_blocks((ROOT / "docs" / page).read_text()):
        exec(block, names)
        if until in block:
            return names
    raise LookupError(f"{page} has no block with {until}")


def cluster_with(kind: tuple[str, str], **spec: Any) -> FakeClient:
    metadata = {"name": "blog", "namespace": "default"}
    return FakeClient({"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, "spec": spec})


def names_of(client: FakeClient, kind: Any) -> list[str]:
    return sorted(each.name for each in client.resource(kind).untyped().list().items)


def condition(client: FakeClient, kind: tuple[str, str], name: str = "Ready") -> tuple[str, str, str]:
    [found] = [each for each in client.resource(kind).get(KEY)["status"]["conditions"] if each["type"] == name]
    return found["status"], found["reason"], found["message"]


def test_the_banner_is_pruned_when_it_leaves_the_spec() -> None:
    setup, client = shown("concepts/reconcilers.md", "banner")["setup"], cluster_with(SITE, banner="Hello")
    reconcile_once(setup, client, KEY)
    assert names_of(client, ConfigMap) == ["blog", "blog-banner"]
    client.resource(SITE).patch(KEY, {"spec": {"banner": None}})
    reconcile_once(setup, client, KEY)
    assert names_of(client, ConfigMap) == ["blog"]


def test_the_password_is_written_once() -> None:
    setup, client = shown("concepts/reconcilers.md", "password")["setup"], cluster_with(SITE)
    reconcile_once(setup, client, KEY)
    first = client.resource(Secret).get(KEY).data
    reconcile_once(setup, client, KEY)
    assert client.resource(Secret).get(KEY).data == first


def test_a_caught_error_prunes_the_child() -> None:
    page, client = shown("concepts/reconcilers.md", "download_pages"), cluster_with(SITE)
    page["download_pages"] = Mock(side_effect=[{"index": "Hello"}, OSError()])
    for expected in (["blog"], []):
        reconcile_once(page["setup"], client, KEY)
        assert names_of(client, ConfigMap) == expected


def test_a_renamed_manager_keeps_the_old_name_of_its_reconciler() -> None:
    old, new = Manager(FakeClient(), name="blog"), Manager(FakeClient(), name="sites")
    shown("concepts/reconcilers.md", "def setup")["setup"](old)
    shown("concepts/reconcilers.md", 'name="blog.')["setup"](new)
    assert old.controllers()[0].name == new.controllers()[0].name


def test_a_plain_controller_writes_its_child_with_the_permissions_that_are_shown() -> None:
    kind = ("example.com/v1", "Scaling")
    setup = shown("concepts/controllers.md", "setup_limits")["setup_limits"]
    client = cluster_with(kind, limits={"min": 1, "max": 2})
    reconcile_once(setup, client, KEY)
    client.resource(kind).patch(KEY, {"spec": {"limits": {"max": 3}}})
    reconcile_once(setup, client, KEY)
    assert client.resource(ConfigMap).get(KEY).data == {"max": "3"}


def test_the_site_and_its_bucket_stay_until_the_last_backup_has_succeeded() -> None:
    page, client = shown("howto/finalizers.md", "backup_of"), cluster_with(SITE)
    reconcile_once(page["setup"], client, KEY)
    client.resource(SITE).delete(KEY)
    reconcile_once(page["setup"], client, KEY)
    assert page["buckets"]
    assert "Job default/blog-last-backup" in condition(client, SITE)[2]
    client.resource(Job).patch("default/blog-last-backup", COMPLETE, subresource="status")
    reconcile_once(page["setup"], client, KEY)
    assert not page["buckets"]
    assert not names_of(client, SITE)


def test_the_ingress_goes_before_the_bucket() -> None:
    page, client = shown("howto/finalizers.md", "delete_children"), cluster_with(SITE)
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    ingress = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "spec": {"defaultBackend": backend}}
    create_bucket = page["reconcile"]

    def reconcile(site: Any, context: Context) -> None:
        create_bucket(site, context)
        context.apply_children([ingress])

    page["reconcile"] = reconcile
    reconcile_once(page["setup"], client, KEY)
    client.resource(SITE).delete(KEY)
    assert reconcile_once(page["setup"], client, KEY) == Result(requeue_after=5)
    assert page["buckets"]
    assert not names_of(client, Ingress)
    reconcile_once(page["setup"], client, KEY)
    assert not page["buckets"]
    assert not names_of(client, SITE)


def test_the_backup_starts_when_the_workload_is_gone() -> None:
    guide, page = shown("howto/finalizers.md", "backup_of"), shown("reference/reconcilers.md", "Foreground")
    page["backup_of"], client = guide["backup_of"], cluster_with(SITE)

    def reconcile(site: Any, context: Context) -> None:
        context.apply_children([WEB])

    def setup(manager: Manager) -> None:
        manager.reconciler(guide["Site"], reconcile, finalize=page["finalize"], owns=[Deployment, Job])

    reconcile_once(setup, client, KEY)
    client.resource(SITE).delete(KEY)
    reconcile_once(setup, client, KEY)
    assert not names_of(client, Job)
    if names_of(client, Deployment):  # a FakeClient has no garbage collector that would end the deletion
        client.resource(Deployment).patch(KEY, {"metadata": {"finalizers": None}})
    reconcile_once(setup, client, KEY)
    assert names_of(client, Job) == ["blog-last-backup"]


def test_a_function_that_polls_sets_ready_itself() -> None:
    page, client = shown("howto/status-and-conditions.md", "def publish"), cluster_with(BLOG)
    page["is_in_dns"] = Mock(side_effect=[False, True])
    for expected in (("False", "WaitingForDns"), ("True", "Published")):
        reconcile_once(lambda manager: manager.reconciler(page["Blog"], page["publish"]), client, KEY)
        assert condition(client, BLOG)[:2] == expected


@pytest.mark.parametrize(
    ("spec", "error", "name"), [({"host": "blog.example.com"}, TemporaryError, "Ready"), ({}, TerminalError, "Stalled")]
)
def test_a_failure_is_reported_as_shown(spec: dict[str, str], error: type[Exception], name: str) -> None:
    page, client = shown("howto/status-and-conditions.md", "def probe"), cluster_with(BLOG, **spec)
    page["socket"] = Mock(**{"create_connection.side_effect": TimeoutError("timed out")})
    with pytest.raises(error):
        reconcile_once(lambda manager: manager.reconciler(page["Blog"], page["probe"]), client, KEY)
    status, reason, message = condition(client, BLOG, name)
    described = f"Message:  {message}\nReason:   {reason}\nStatus:   {status}\nType:     {name}\n"
    assert described in (ROOT / "docs/howto/status-and-conditions.md").read_text()


def test_a_long_loop_ends_at_the_timeout() -> None:
    page = shown("howto/status-and-conditions.md", "def upload_pages")
    page["setup"](Manager(FakeClient(), name="test"))
    blog = cluster_with(BLOG, index="Hello").resource(page["Blog"]).get(KEY)
    with pytest.raises(Cancelled):
        page["upload_pages"](blog, Context(FakeClient(), deadline=0))


def test_an_import_is_not_repeated_even_without_the_record_of_completed_jobs() -> None:
    page, client = shown("howto/roll-out.md", "def import_once"), cluster_with(SITE)
    guide = shown("howto/finalizers.md", "backup_of")
    page["import_of"] = guide["backup_of"]

    def setup(manager: Manager) -> None:
        manager.reconciler(guide["Site"], page["import_once"], owns=[Job])

    reconcile_once(setup, client, KEY)
    [name] = names_of(client, Job)
    client.resource(Job).patch(f"default/{name}", COMPLETE, subresource="status")
    reconcile_once(setup, client, KEY)
    client.resource(Job).delete(f"default/{name}", propagation="Background")
    client.resource(SITE).patch(KEY, {"metadata": {"annotations": None}})
    reconcile_once(setup, client, KEY)
    assert not names_of(client, Job)


def test_the_controller_may_create_the_role_that_it_permits() -> None:
    page, client = shown("howto/permissions.md", "setup_roles"), cluster_with(("example.com/v1", "App"))
    reconcile_once(page["setup_roles"], client, KEY)
    assert names_of(client, page["Role"]) == ["blog"]


def test_the_claim_template_is_that_of_the_shop() -> None:
    example = runpy.run_path(str(ROOT / "examples/shop.py"))
    client = cluster_with(("example.com/v1", "Shop"), image="shop:1", size="20Gi")
    reconcile_once(example["setup"], client, KEY)
    [stored] = client.resource("apps/v1", "StatefulSet").get("default/blog-db")["spec"]["volumeClaimTemplates"]
    claim_template = shown("howto/grow-a-volume.md", "claim_template")["claim_template"]
    template = to_json(claim_template(client.resource(example["Shop"]).get(KEY)))
    assert template["spec"]["resources"] == stored["spec"]["resources"]


def test_the_checksum_follows_the_content() -> None:
    annotations = shown("howto/react-to-changes.md", "pod_annotations")["pod_annotations"]
    first, reordered, changed = ({"a": "1", "b": "2"}, {"b": "2", "a": "1"}, {"a": "1", "b": "3"})
    assert annotations(ConfigMap(data=first)) == annotations(ConfigMap(data=reordered))
    assert annotations(ConfigMap(data=first)) != annotations(ConfigMap(data=changed))


def test_the_second_example_of_add_ons_says_what_each_reconciler_is() -> None:
    page, manager = shown("howto/add-ons.md", "setup_both"), Manager(FakeClient(), name="test")
    page["run_shop"] = page["monitor"] = lambda obj, context: None
    page["setup_both"](manager)
    assert len(manager.controllers()) == 2
