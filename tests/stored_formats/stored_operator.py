"""The operator that wrote the samples of children. They hold digests of its manifests, so do not change these."""

import secrets

from pysedna import Owns

APP, JOB = ("example.com/v1", "App"), ("batch/v1", "Job")
DEPLOYMENT, STATEFUL_SET = ("apps/v1", "Deployment"), ("apps/v1", "StatefulSet")
SECRET, ROLE = ("v1", "Secret"), ("rbac.authorization.k8s.io/v1", "ClusterRole")


def child(kind, name, **content):
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": name}, **content}


def job(name, image):
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": image}]}
    return child(JOB, name, spec={"template": {"spec": pod}, "ttlSecondsAfterFinished": 3600})


def workload(kind, name, container, **spec):
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", **container}]}}
    return child(kind, name, spec={"selector": {"matchLabels": {"app": name}}, "template": template, **spec})


def children(spec):
    if "web" in spec:
        yield workload(DEPLOYMENT, "web", spec["web"])
        yield child(SECRET, "login", stringData={"password": secrets.token_hex(4)})
    if "role" in spec:
        yield child(ROLE, spec["role"], rules=[{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}])
    if "restore" in spec:
        yield job("restore", spec["restore"])
    if "database" in spec:
        disk = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": spec.get("size", "1Gi")}}}
        claims = [{"metadata": {"name": "data"}, "spec": disk}]
        yield workload(STATEFUL_SET, "db", {"image": "db:1"}, volumeClaimTemplates=claims, **spec["database"])


def reconcile(app, context):
    context.apply_children(children(app["spec"]))


def finalize(app, context):
    if "backup" in app["spec"]:
        context.apply_children([job("backup", app["spec"]["backup"])], prune=False)


def setup(manager, *, update_jobs=True, strict=True, **options):
    owns = [Owns(DEPLOYMENT, strict=strict), ROLE, Owns(SECRET, update=False), Owns(STATEFUL_SET, replace=True)]
    owns.append(Owns(JOB, update=update_jobs))
    manager.reconciler(
        APP, reconcile, finalize=finalize, owns=owns, manages=lambda app: "off" not in app.labels, **options
    )
