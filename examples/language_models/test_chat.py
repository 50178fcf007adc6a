"""Asks the running service with the `openai` package. `make test-llm` runs this file, which downloads both models."""

import json
from collections.abc import Iterator
from typing import Any

import httpx2
import openai
import pytest
from run import NEW_MODEL, Service, ask, running_service

EASY, HARD = "What is the capital of Spain?", "Who composed The Magic Flute?"

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with running_service(tmp_path_factory.mktemp("nodes")) as running:
        yield running


def side(completion: Any) -> str:
    return str(completion.model.partition(":")[0])


def text(completion: Any) -> str:
    return str(completion.choices[0].message.content)


def test_only_hard_questions_go_to_the_cloud_and_the_edge_answers_them_without_it(service: Service) -> None:
    with service.api("edge") as edge:
        with service.cloud_cut_off():
            assert ask(edge, HARD).model.startswith("edge:")
        easy, hard = ask(edge, EASY), ask(edge, HARD)
        assert (side(easy), "Madrid" in text(easy)) == ("edge", True)
        assert (side(hard), "Mozart" in text(hard)) == ("cloud", True)
        for usage in (easy.usage, hard.usage):
            assert 0 < usage.completion_tokens == usage.total_tokens - usage.prompt_tokens < usage.total_tokens
        counters = service.metrics(3)
        assert (counters["hardExampleNumber"], counters["cloudUnreachableNumber"]) == ("2", "1")
        assert [chunk.choices[0].delta.content for chunk in ask(edge, EASY, stream=True)] == [text(easy)]


def test_the_edge_lists_its_model_and_accepts_text_in_parts(service: Service) -> None:
    with service.api("edge") as edge:
        [model] = edge.models.list().data
        assert edge.models.retrieve(model.id) == model
        messages: Any = [{"role": "user", "content": [{"type": "text", "text": EASY}]}]
        assert text(edge.chat.completions.create(model=model.id, messages=messages, max_tokens=None)) == text(
            ask(edge, EASY)
        )


@pytest.mark.parametrize(
    "reply",
    [
        "<html>Please log in</html>",
        {"data": []},
        {"data": [{"id": "large"}], "choices": []},
        {"data": [{"id": "large"}], "choices": [{"message": {"content": None}}]},
        {"data": [{"id": "large"}], "choices": [{"message": {"content": " "}}]},
    ],
)
def test_the_edge_answers_itself_if_the_reply_of_the_cloud_is_unusable(
    service: Service, monkeypatch: pytest.MonkeyPatch, reply: object
) -> None:
    model = next(service.directory.glob("pods/**/*135M-Instruct/main"))
    variables = {"MODEL_URL": str(model), "HEM_PARAMETERS": '[{"key": "threshold", "value": "2"}]'}
    for name, value in {**variables, "BIG_MODEL_IP": "cloud", "BIG_MODEL_PORT": "5000"}.items():
        monkeypatch.setenv(name, value)
    import edge_server  # it reads the variables when it is imported

    content: Any = {"html": reply} if isinstance(reply, str) else {"json": reply}
    with httpx2.Client(transport=httpx2.MockTransport(lambda request: httpx2.Response(200, **content))) as link:
        monkeypatch.setattr(edge_server, "cloud", edge_server.cloud.with_options(http_client=link))
        chat = edge_server.Chat.model_validate({"messages": [{"role": "user", "content": EASY}], "max_tokens": 1})
        assert json.loads(bytes(edge_server.complete(chat).body))["model"].startswith("edge:")


def test_a_request_without_messages_is_refused(service: Service) -> None:
    with service.api("edge") as edge, pytest.raises(openai.BadRequestError, match="messages"):
        edge.chat.completions.create(model="chat", messages=[])


def test_an_edited_model_reaches_the_edge(service: Service) -> None:
    service.ship(NEW_MODEL)
    with service.api("edge") as edge:
        answer = ask(edge, EASY)
    assert side(answer) == "edge"
    assert NEW_MODEL in answer.model
