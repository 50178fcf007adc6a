"""What `pysedna qrm explain` says about the kubelet."""

from qrm.demo.sandbox import MIB
from qrm.eviction.explain import explain_evictions
from tests.qrm.eviction.pods import info

WEB, REPORT = info("web", 150, 2400, 1000), info("report", -80, 420, 500, class_value=-5)
DNS = info("dns", 0, class_value=2_000_000_000)


def test_orders_that_disagree_are_named_with_the_remedy() -> None:
    assert (
        explain_evictions([DNS, REPORT, WEB, info("cache", 0, 30)])
        == """\
When memory runs out slowly, the kubelet acts before Linux does. It evicts in this order:

  1. shop/web     priority 150  2400 MiB  1400 MiB above its request
  2. shop/cache   priority   0    30 MiB  no request
  3. shop/report  priority -80   420 MiB  within its request, PriorityClass -5

Never evicted, because they are critical or static:
  shop/dns

The orders disagree: the kubelet would evict shop/web (priority 150) before shop/report (priority -80).
To keep the order, let the agent evict first: see --evict-below in `pysedna qrm --help`."""
    )


def test_a_disagreement_after_the_first_victim_counts() -> None:
    assert "would evict shop/web (priority 150) before" in explain_evictions([info("first", -90, 9000), WEB, REPORT])


def test_orders_that_agree_need_no_remedy() -> None:
    assert explain_evictions([WEB, info("report", -80, 9000)]).splitlines()[-1].startswith("The two orders agree")


def test_an_agent_that_evicts_names_its_victim() -> None:
    assert explain_evictions([WEB, REPORT], evict_below=250 * MIB).endswith(
        "When less than 250 MiB are available, the agent evicts shop/report (priority -80) first."
    )
    assert "the agent evicts nothing: no pod can be" in explain_evictions([WEB], evict_below=MIB)


def test_a_node_with_only_critical_pods_has_nothing_to_evict() -> None:
    assert explain_evictions([DNS]) == "The kubelet can evict none of these pods."
