"""`Client.from_api_client` follows the client that a program has. `make test-lower-bounds` tries old releases."""

import asyncio
import inspect
import threading
from types import SimpleNamespace

import pytest

from informers import Client, ConfigError, Object, kind_of


@pytest.fixture(params=["kubernetes", "kubernetes.aio", "kubernetes_asyncio"])
def package(request):
    return pytest.importorskip(f"{request.param}.client")


def set_token(configuration, token):
    configuration.api_key = dict.fromkeys(["BearerToken", "authorization"], token)  # the name depends on the release


@pytest.fixture
def program(package, serve):
    """An `ApiClient` with the token "old", its server, and an event loop."""
    server = serve(lambda connection, request: connection.answer({}))
    configuration = package.Configuration(server.url)
    configuration.proxy = None
    set_token(configuration, "old")

    async def connect():
        return package.ApiClient(configuration)

    def sent(client, header="authorization"):
        client.raw("GET", "/x")
        return server.asked[-1].headers[header]

    with asyncio.Runner() as runner:
        api = runner.run(connect())
        yield SimpleNamespace(api=api, server=server, run=runner.run, sent=sent)
        if inspect.iscoroutine(closing := api.close()):
            runner.run(closing)


@pytest.fixture
def async_program(program):
    if not inspect.iscoroutinefunction(program.api.configuration.auth_settings):
        pytest.skip("this client has no async hooks")
    return program


def test_a_token_that_the_program_sets_arrives(program):
    with Client.from_api_client(program.api) as client:
        assert program.sent(client) == "old"
        set_token(program.api.configuration, "new")
        assert program.sent(client) == "new"
        program.api.configuration.api_key = {}
        program.api.set_default_header("Authorization", "newest")
        assert program.sent(client) == "newest"


def test_a_hook_uses_the_state_of_the_program_and_needs_no_event_loop(program):
    class Tokens:
        def __init__(self):
            self.lock, self.token = threading.Lock(), "old"

        def refresh(self, configuration):
            with self.lock:
                set_token(configuration, self.token)

    tokens = Tokens()
    program.api.configuration.refresh_api_key_hook = tokens.refresh
    with Client.from_api_client(program.api) as client:
        tokens.token = "new"
        assert program.sent(client) == "new"


def test_an_async_hook_runs_on_the_loop_of_the_program(async_program):
    async def main():
        loop = asyncio.get_running_loop()

        async def refresh(configuration):
            set_token(configuration, await loop.run_in_executor(None, str, "new"))

        async_program.api.configuration.refresh_api_key_hook = refresh
        with Client.from_api_client(async_program.api) as client:
            assert async_program.sent(client) == "old"  # this request blocks the loop, and so cannot wait for the hook
            assert await asyncio.to_thread(async_program.sent, client) == "new"

    async_program.run(main())


def test_an_async_hook_without_a_loop_is_rejected_at_once(async_program):
    async_program.api.configuration.refresh_api_key_hook = lambda configuration: asyncio.sleep(0)
    with pytest.raises(ConfigError, match="in a coroutine"):
        Client.from_api_client(async_program.api)


@pytest.mark.parametrize(
    ("setting", "value", "reason"),
    [
        ("host", "http://localhost", "load_kube_config"),
        ("client_session_kwargs", {"middlewares": [print]}, "only aiohttp can apply middlewares"),
        ("refresh_api_key_hook", lambda configuration: 1 / 0, "cannot refresh its token: ZeroDivisionError"),
    ],
)
def test_a_configuration_that_cannot_work_is_rejected_at_once(program, setting, value, reason):
    setattr(program.api.configuration, setting, value)
    with pytest.raises(ConfigError, match=reason):
        Client.from_api_client(program.api)


def test_the_token_of_another_cluster_is_not_sent(program):
    with Client.from_api_client(program.api) as client:
        program.api.configuration.host = "https://other.invalid"
        with pytest.raises(ConfigError, match="host of api_client has changed"):
            program.sent(client)
    assert program.server.asked == []


def test_the_user_agent_is_that_of_the_program_unless_one_is_given(program):
    program.api.user_agent = "theirs"
    for options, expected in ({}, "theirs"), ({"user_agent": "ours"}, "ours"):
        with Client.from_api_client(program.api, **options) as client:
            assert program.sent(client, "user-agent") == expected


def test_an_async_client_uses_the_proxy_variables(async_program, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", async_program.server.url)
    async_program.api.configuration.host = "http://api.invalid"
    with Client.from_api_client(async_program.api) as client:
        assert async_program.sent(client, "host") == "api.invalid"


def test_an_object_decodes_into_the_models_of_each_client(package):
    pod = Object.from_dict({"metadata": {"name": "a"}}).decode(package.V1Pod)
    assert (type(pod.metadata), pod.metadata.name, kind_of(package.V1Pod)) == (package.V1ObjectMeta, "a", ("v1", "Pod"))
