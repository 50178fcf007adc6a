"""The matching of pods with workers agrees with a search through all assignments."""

import itertools

from hypothesis import given
from hypothesis import strategies as st

from pysedna.sedna.jobs.reconcile.matching import maximum_matching


@given(st.dictionaries(st.sampled_from("abcde"), st.lists(st.sampled_from("1234"), unique=True)))
def test_a_pod_gets_a_worker_unless_an_earlier_pod_would_have_none(choices: dict[str, list[str]]) -> None:
    kept: list[str] = []
    for pod in choices:
        assignments = itertools.product(*(choices[each] for each in (*kept, pod)))
        if any(len(set(workers)) == len(workers) for workers in assignments):
            kept.append(pod)
    matching = maximum_matching(choices)
    assert matching.keys() == set(kept)
    assert len(set(matching.values())) == len(kept)
    assert all(worker in choices[pod] for pod, worker in matching.items())
