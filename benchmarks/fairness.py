"""How long a new object waits while its operator works off the backlog of another namespace."""

import time
from functools import partial

import operators
from operators import GO, OURS, PAGE
from peers.page import CRD
from process import Process
from report import Figures, Table
from setting import Setting

from informers import Event

WAIT, AHEAD = "new Page, s", "Pages that came first"
COUNT = 2000

ABOUT = """
The operators from the table "Operators" serve all namespaces. One namespace gets {count:,} new Pages at once, and
then another namespace gets a single Page. The operator is paused while the {count:,} Pages are stored, so that its
backlog does not depend on the speed of the client.

- *New Page* is the time from the creation of the single Page until its status is written.
- *Pages that came first* counts the Pages of the busy namespace that became Ready before the single Page.
"""


def compare(setting: Setting) -> Table:
    """Measure pysedna's operator and controller-runtime's."""
    count = setting.size(COUNT)
    table = Table("Beside a busy namespace", ABOUT.format(count=count))
    table.builds = operators.builds(setting.programs, (GO, OURS))
    setting.cluster.install_crds([CRD])
    table.measure({row: partial(measure, setting, row, count) for row in table.builds}, setting.rounds)
    return table


def measure(setting: Setting, row: str, count: int) -> Figures:
    """Give a running operator a backlog in one namespace, and then a Page in another."""
    cluster = setting.cluster
    operators.clear(cluster)
    pages, busy, quiet = cluster.client.resource(*PAGE), cluster.new_namespace(), cluster.new_namespace()
    ready: dict[str, float] = {}

    def observe(event: Event) -> None:
        if operators.is_ready(event.object):
            ready.setdefault(event.object.name, time.monotonic())

    command = operators.command(setting.programs, row, "")
    with cluster.watching(PAGE, None, observe), Process(command, cluster.kubeconfig) as operator:
        pages.create(operators.new_page("first", quiet))
        operator.wait_until(lambda: "first" in ready, "the first Page was Ready")
        with operator.paused():
            cluster.multiply(pages.create(operators.new_page("page-xxxxx", busy)), operators.FOLDERS[0], count)
        pages.create(operators.new_page("new", quiet))
        created = time.monotonic()
        operator.wait_until(lambda: "new" in ready, "the new Page was Ready")
    return {WAIT: ready["new"] - created, AHEAD: [*ready].index("new") - 1}
