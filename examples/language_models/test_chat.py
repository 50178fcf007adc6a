"""Asks the running service with the `openai` package. `make test-llm` runs this file, which downloads both models."""

from collections.abc import Iterator

import openai
import pytest
from run import NEW_MODEL, Service, ask, running_service

EASY, HARD = "What is the capital of Spain?", "What is the opposite of tall?"

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with running_service(tmp_path_factory.mktemp("nodes")) as running:
        yield running


def test_only_hard_questions_go_to_the_cloud_and_the_edge_answers_them_without_it(service: Service) -> None:
    with service.api("edge") as edge:
        with service.cloud_cut_off():
            assert ask(edge, HARD).model.startswith("edge:")
        easy, hard = ask(edge, EASY), ask(edge, HARD)
        assert (easy.model.partition(":")[0], easy.choices[0].message.content) == ("edge", "Madrid")
        assert (hard.model.partition(":")[0], hard.choices[0].message.content) == ("cloud", "Short")
        counters = service.metrics(3)
        assert (counters["hardExampleNumber"], counters["cloudUnreachableNumber"]) == ("2", "1")
        assert [chunk.choices[0].delta.content for chunk in ask(edge, EASY, stream=True)] == ["Madrid"]


def test_a_request_without_messages_is_refused(service: Service) -> None:
    with service.api("edge") as edge, pytest.raises(openai.BadRequestError, match="messages"):
        edge.chat.completions.create(model="chat", messages=[])


def test_an_edited_model_reaches_the_edge(service: Service) -> None:
    service.ship(NEW_MODEL)
    with service.api("edge") as edge:
        answer = ask(edge, HARD)
    assert answer.model.startswith("edge:")
    assert NEW_MODEL in answer.model
    assert answer.choices[0].message.content == "Short"
