"""When the plugin creates its socket, and when it asks to be registered."""

from qrm.plugin.registration import FIRST_DELAY, LONGEST_DELAY, FileId, Registration, Step

OURS, OURS_AGAIN, MANAGER, MANAGER_AGAIN = (FileId(1, inode, 0) for inode in range(4))


def before_listen(manager: FileId | None = None) -> Registration:
    registration = Registration()
    assert registration.next_step(0, None, manager) is Step.SERVE
    registration.before_listen()
    registration.on_listen(OURS)
    return registration


def test_a_manager_that_watches_the_folder_needs_nothing_but_the_socket() -> None:
    registration = before_listen()
    assert registration.next_step(1, OURS, None) is Step.WAIT
    registration.on_confirmation(2)
    assert registration.registered_at == 2
    assert registration.next_step(3, OURS, None) is Step.WAIT


def test_a_socket_that_is_gone_or_replaced_is_created_again() -> None:
    for there in (None, OURS_AGAIN):
        assert before_listen().next_step(1, there, None) is Step.SERVE


def test_each_new_socket_of_a_manager_is_asked_once() -> None:
    registration = before_listen(MANAGER)
    for now, manager in enumerate((MANAGER, MANAGER_AGAIN)):
        assert registration.next_step(now, OURS, manager) is Step.REGISTER
        assert registration.registered_at is None
        registration.on_confirmation(now)
        assert registration.next_step(now, OURS, manager) is Step.WAIT
    assert registration.next_step(9, OURS, None) is Step.WAIT
    assert registration.registered_at is None
    assert "removed its socket" in registration.last_error


def test_a_new_socket_of_the_plugin_is_announced_to_the_manager() -> None:
    registration = before_listen(MANAGER)
    registration.next_step(0, OURS, MANAGER)
    registration.on_confirmation(0)
    registration.before_listen()
    registration.on_listen(OURS_AGAIN)
    assert registration.next_step(1, OURS_AGAIN, MANAGER) is Step.REGISTER


def test_failures_are_repeated_after_growing_delays_until_the_manager_agrees() -> None:
    for manager, retry in ((MANAGER, Step.REGISTER), (None, Step.SERVE)):
        registration = before_listen(manager)
        registration.next_step(0, OURS, manager)
        now, delay = 0.0, FIRST_DELAY
        for _ in range(10):
            registration.on_failure(now, "rejected")
            assert (registration.registered_at, registration.last_error) == (None, "rejected")
            assert registration.next_step(now + delay * 0.9, OURS, manager) is Step.WAIT
            now, delay = now + delay, min(delay * 2, LONGEST_DELAY)
            assert registration.next_step(now, OURS, manager) is retry
        registration.on_confirmation(now)
        assert registration.last_error == ""
        registration.on_failure(now, "rejected")
        assert registration.next_step(now + FIRST_DELAY, OURS, manager) is retry


def test_a_socket_that_cannot_be_created_is_tried_again_later() -> None:
    registration = Registration()
    registration.before_listen()
    registration.on_failure(0, "no space left")
    assert registration.next_step(0, None, None) is Step.WAIT
    assert registration.next_step(FIRST_DELAY, None, None) is Step.SERVE


def test_a_manager_cannot_fill_the_log_with_its_reason() -> None:
    registration = before_listen()
    registration.on_failure(0, "rejected: " + "x" * 10**6)
    assert registration.last_error.startswith("rejected: x")
    assert len(registration.last_error) < 1000
