"""The upstream cases: what client-go's tools/cache, its listers and its factories are tested for.

The docstring of a test names the case that it stands for. `ELSEWHERE` says where the others are, which are rules of the
other test files here; `NOT_HERE` which have nothing to be tested, and why. Where we decide differently from client-go,
docs/internals/informers.md says so, and the case is ours.
"""

from __future__ import annotations

import random
import re
import threading
import tracemalloc
from pathlib import Path

import pytest

from informers import BackoffConfig, InformerStopped, Object, Reflector, ReflectorConfig
from informers.errors import InternalError
from informers.rest.decoder import ObjectDecoder
from informers.testing import FakeListWatch, HistoryChecker, assert_cache_matches
from tests.informers.events import pod
from workqueue.testing import FakeClock

FIFO, INDEXER, EVENTS = "test_delta_fifo", "test_indexer", "test_process_deltas"
PROTOCOL, RECOVERY, REFLECTOR = "test_reflector_core", "test_reflector_core_recovery", "test_reflector"
INFORMER, LIFE, HANDLERS = "test_shared_informer", "test_informer_lifecycle", "test_handlers"
STREAMED = "../transport/test_streamed_lists"

ELSEWHERE = {
    # store_test.go, index_test.go, thread_safe_store_test.go, listers_test.go, object-names_test.go
    "TestCache": f"{INDEXER}.test_add_get_update_delete",
    "TestFIFOCache": f"{INDEXER}.test_replace_swaps_the_whole_content",
    "TestCacheWithTransformer": f"{FIFO}.test_the_transform_runs_once_on_entry_and_not_on_tombstones_or_sync",
    "TestIndex": f"{INDEXER}.test_an_object_moves_between_index_values",
    "TestKeyError": f"{INDEXER}.test_the_indexer_refuses_a_value_that_is_not_an_object",
    "TestCacheTransactionShouldIndexErrors": f"{INDEXER}.test_a_failing_index_function_leaves_everything_as_it_was",
    "TestThreadSafeStoreDeleteRemovesEmptySetsFromIndex":
        f"{INDEXER}.test_removing_the_last_key_of_an_index_value_removes_the_value",
    "TestThreadSafeStoreAddKeepsNonEmptySetPostDeleteFromIndex":
        f"{INDEXER}.test_removing_the_last_key_of_an_index_value_removes_the_value",
    "TestThreadSafeStoreIndexingFunctionsWithMultipleValues":
        f"{INDEXER}.test_indices_agree_with_a_scan_after_any_changes",
    "TestThreadSafeStoreRV": f"{INDEXER}.test_the_version_is_that_of_the_last_change",
    "TestGetIndexFuncValues": f"{INDEXER}.test_index_keys_are_sorted_and_values_listed_twice_count_once",
    "TestMultiIndexKeys": f"{INDEXER}.test_an_object_moves_between_index_values",
    "TestObjectNames": "../test_key.test_a_key_survives_parsing_and_formatting",
    "TestObjectNames/too many slashes": "../test_key.test_an_invalid_key_is_refused_and_quoted_in_the_error",
    "TestListAll": f"{INFORMER}.test_the_lister_finds_by_key_selector_namespace_and_index",
    "TestMutationDetector": "../objects/test_object.test_an_object_is_deeply_immutable",
    "TestNewInformerName": "../test_informer_metrics.test_informers_of_one_name_are_summed_and_dead_ones_are_dropped",
    "TestSingleFileTracker, TestAsyncTracker": (
        f"{INFORMER}.test_a_handler_syncs_only_after_it_has_processed_the_initial_objects"
    ),
    "TestResourceEventHandlerFuncs": f"{HANDLERS}.test_functions_that_are_not_given_are_skipped",
    "TestResourceEventHandlerDetailedFuncs": f"{HANDLERS}.test_each_event_calls_its_function_and_on_event",
    "TestFilteringResourceEventHandler": f"{HANDLERS}.test_the_filter_depends_on_the_last_delivered_state",
    "TestNameForHandler": f"{HANDLERS}.test_a_handler_is_named_after_its_functions",
    # delta_fifo_test.go, the_real_fifo_test.go, fifo_test.go
    "TestDeltaFIFO_basic": f"{FIFO}.test_concurrent_adds_are_popped_once_and_in_order_per_key",
    "TestDeltaFIFO_replaceWithDeleteDeltaIn": f"{FIFO}.test_replace_with_a_delete_delta_in_the_queue_loses_neither",
    "TestDeltaFIFOW_ReplaceMakesDeletionsForObjectsOnlyInQueue":
        f"{FIFO}.test_replace_makes_deletions_for_objects_only_in_the_queue",
    "TestDeltaFIFO_addUpdate": f"{FIFO}.test_add_update_delete_of_one_key_are_one_entry",
    "TestDeltaFIFO_transformer": f"{FIFO}.test_the_transform_runs_once_on_entry_and_not_on_tombstones_or_sync",
    "TestDeltaFIFO_enqueueingNoLister":
        f"{FIFO}.test_enqueueing_without_a_store_drops_deletes_of_keys_that_are_not_queued",
    "TestDeltaFIFO_enqueueingWithLister": f"{FIFO}.test_enqueueing_with_a_store_queues_deletes_of_known_keys",
    "TestDeltaFIFO_addReplace": f"{FIFO}.test_an_add_and_a_replace_are_both_delivered_in_order",
    "TestDeltaFIFO_ResyncNonExisting": f"{FIFO}.test_resync_of_nothing_known_emits_nothing",
    "TestDeltaFIFO_Resync": f"{FIFO}.test_resync_emits_one_sync_for_each_known_object",
    "TestDeltaFIFO_DeleteExistingNonPropagated": f"{FIFO}.test_add_update_delete_of_one_key_are_one_entry",
    "TestDeltaFIFO_ReplaceMakesDeletions":
        f"{FIFO}.test_replace_makes_deletions_for_known_objects_first_then_the_list",
    "TestDeltaFIFO_ReplaceMakesDeletionsReplaced": f"{FIFO}.test_a_tombstone_carries_the_newest_state_queued_or_known",
    "TestDeltaFIFO_ReplaceDeltaType": f"{FIFO}.test_an_add_and_a_replace_are_both_delivered_in_order",
    "TestDeltaFIFO_UpdateResyncRace":
        f"{FIFO}.test_update_resync_race_a_pending_change_is_not_followed_by_a_stale_sync",
    "TestDeltaFIFO_HasSyncedCorrectOnDeletion": f"{FIFO}.test_derived_deletions_belong_to_the_first_list",
    "TestDeltaFIFO_detectLineJumpers": f"{FIFO}.test_a_queued_key_keeps_its_place_when_it_is_added_again",
    "TestDeltaFIFO_KeyOf": f"{FIFO}.test_a_tombstone_of_a_tombstone_carries_the_object",
    "TestDeltaFIFO_HasSynced": f"{FIFO}.test_has_synced_is_true_once_the_first_list_is_popped",
    "TestDeltaFIFO_PopShouldUnblockWhenClosed": f"{FIFO}.test_pop_unblocks_when_closed",
    "TestRealFIFO_PopMultipleDeltaInBatch": f"{FIFO}.test_a_batch_ends_where_the_first_list_ends",
    "TestRealFIFO_PopMultipleDeltaInBatch/split by size":
        f"{FIFO}.test_a_batch_takes_all_queued_deltas_up_to_its_limit",
    "TestRealFIFO_ReplaceAtomic, TestRealFIFO_ReplaceAtomicPop, TestRealFIFO_ResyncAtomic":
        f"{FIFO}.test_replace_makes_deletions_for_known_objects_first_then_the_list",
    # controller_test.go
    "TestUpdate": "test_informer_machine.test_random_sessions_pass_without_an_injected_bug",
    "TestPanicPropagated": f"{INFORMER}.test_an_exception_in_a_handler_is_counted_and_ends_nothing",
    "TestTransformingInformer": f"{INFORMER}.test_cache_and_handlers_see_transformed_objects",
    "TestTransformingInformerRace": f"{FIFO}.test_the_transform_runs_once_on_entry_and_not_on_tombstones_or_sync",
    "TestDeletionHandlingObjectToName, TestDeletedObjectGetKey":
        f"{FIFO}.test_a_tombstone_carries_the_newest_state_queued_or_known",
    "TestProcessDeltasInBatch": f"{INDEXER}.test_with_a_hook_the_object_is_stored_and_absent_from_that_index",
    "TestReplaceEvents": f"{EVENTS}.test_deltas_give_the_expected_events_and_cached_object",
    "TestResetWatch": f"{REFLECTOR}.test_changes_in_a_gap_that_was_compacted_come_with_the_next_list",
    # reflector_test.go
    "TestRunUntil": f"{REFLECTOR}.test_run_blocks_until_the_event_is_set",
    "TestReflectorResyncChan": f"{REFLECTOR}.test_resync_calls_the_sink_about_that_often",
    "TestReflectorWatchStoppedAfter": f"{REFLECTOR}.test_a_stop_while_the_watch_is_opened_closes_it",
    "TestReflectorHandleWatchStoppedAfter, TestReflectorStopWatch":
        f"{REFLECTOR}.test_stop_ends_a_blocked_read_at_once",
    "TestReflectorHandleWatchResultChanClosedBefore":
        f"{PROTOCOL}.test_a_very_short_watch_without_events_relists_after_a_wait",
    "TestReflectorHandleWatchResultChanClosedAfter":
        f"{PROTOCOL}.test_a_watch_that_ended_normally_is_resumed_at_once_without_a_list",
    "TestReflectorWatchHandler": f"{PROTOCOL}.test_the_version_is_that_of_the_last_event_not_the_highest",
    "TestReflectorListAndWatch": f"{REFLECTOR}.test_list_and_watch_keeps_the_sink_equal_to_the_source",
    "TestReflectorListAndWatchWithErrors": f"{REFLECTOR}.test_after_any_failure_the_sink_equals_the_source",
    "TestReflectorListAndWatchInitConnBackoff": f"{RECOVERY}.test_a_watch_is_retried_soon_after_the_outage",
    "TestNewReflectorWithCustomBackoff": "test_backoff.test_the_wait_doubles_from_base_to_cap_and_stays_there",
    "TestBackoffOnTooManyRequests": f"{PROTOCOL}.test_429_in_the_stream_waits_and_resumes",
    "TestNoRelistOnTooManyRequests":
        f"{PROTOCOL}.test_a_watch_that_cannot_be_opened_is_tried_again_without_a_list",
    "TestRetryInternalError": f"{PROTOCOL}.test_another_error_in_the_stream_relists_after_a_wait",
    "TestReflectorWatchListPageSize": f"{REFLECTOR}.test_pages_are_of_the_size_asked_for",
    "TestReflectorNotPaginatingNotConsistentReads, TestReflectorResyncWithResourceVersion, "
    "TestReflectorPaginatingNonConsistentReadsIfWatchCacheDisabled":
        f"{PROTOCOL}.test_a_list_that_accepts_stale_answers_is_unpaged_and_starts_from_the_last_version",
    "TestReflectorExpiredExactResourceVersion, TestReflectorFullListIfExpired, TestReflectorFullListIfTooLarge":
        f"{PROTOCOL}.test_an_unusable_version_makes_the_next_list_consistent_at_once",
    "TestGetTypeDescriptionFromObject, TestGetExpectedGVKFromObject":
        "../rest/test_resource.test_the_description_of_a_resource_names_kind_namespace_and_selector",
    "TestWatchTimeout": f"{PROTOCOL}.test_a_watch_asks_for_a_random_time_between_five_and_ten_minutes",
    "TestReflectorResourceVersionUpdate": f"{LIFE}.test_wait_for_ends_with_a_bookmark",
    "TestReflectorReplacesStoreOnUnsafeDelete":
        f"{PROTOCOL}.test_another_error_in_the_stream_relists_after_a_wait",
    "TestReflectorRespectStoreTransformer": f"{INFORMER}.test_cache_and_handlers_see_transformed_objects",
    "TestIsUnsupportedTableObject": "../rest/test_decoder.test_a_body_that_is_not_a_list_is_refused_and_quoted",
    # reflector_watchlist_test.go, reflector_data_consistency_detector_test.go, consistency_detector_test.go
    "TestNewReflectorWithDisablementWatchList": f"{REFLECTOR}.test_a_server_without_watch_list_is_listed",
    "TestInitialEventsEndBookmarkTicker":
        f"{PROTOCOL}.test_a_streamed_list_without_its_end_is_given_up_and_remembered",
    "TestWatchListResourceVersion": f"{PROTOCOL}.test_an_expired_streamed_list_is_retried_as_a_consistent_read",
    "TestWatchList/not synced without the bookmark":
        f"{REFLECTOR}.test_a_streamed_list_that_never_ends_falls_back_to_pages",
    "TestWatchList/not supported": (
        f"{PROTOCOL}.test_a_server_without_watch_list_gets_plain_lists_from_then_on_and_no_failure_is_reported"
    ),
    "TestWatchList/any other error falls back": f"{REFLECTOR}.test_after_any_failure_the_sink_equals_the_source",
    "TestWatchList/synced after the bookmark, changes during the stream":
        f"{PROTOCOL}.test_the_streamed_list_is_complete_at_the_annotated_bookmark_and_the_stream_goes_on",
    "TestWatchList/429 is retried": f"{PROTOCOL}.test_a_streamed_list_is_tried_again_after_a_passing_failure",
    "TestWatchList/stream stopped before sync": f"{PROTOCOL}.test_a_streamed_list_cut_three_times_is_not_tried_again",
    "TestWatchList/stream stopped after sync": f"{REFLECTOR}.test_a_dropped_watch_resumes_from_the_last_version",
    "TestWatchList/the annotation must be true": f"{STREAMED}.test_watch_list_support_is_remembered_across_readers",
    "TestReflectorDataConsistencyDetector": (
"../testing/test_history_checker.test_a_cache_is_compared_with_a_fresh_list"
),
    # shared_informer_test.go, processor_listener_test.go
    "TestIndexer": f"{INFORMER}.test_an_index_may_be_added_while_running",
    "TestListenerResyncPeriods": f"{LIFE}.test_each_handler_is_resynced_at_its_own_period",
    "TestListenerResyncPeriodsDelayed, TestResyncCheckPeriod":
        f"{LIFE}.test_a_late_handler_is_resynced_although_the_informer_has_no_resync_period",
    "TestSharedInformerInitializationRace, TestSharedInformerStartRace":
        f"{LIFE}.test_the_start_race_no_handler_is_lost",
    "TestSharedInformerWatchDisruption": f"{INFORMER}.test_a_relist_delivers_only_what_changed",
    "TestSharedInformerErrorHandling": f"{LIFE}.test_a_sync_timeout_gives_the_reason",
    "TestSharedInformerTransformer": f"{INFORMER}.test_cache_and_handlers_see_transformed_objects",
    "TestSharedInformerRemoveHandler, TestSharedInformerRemovingRemovedHandler":
        f"{INFORMER}.test_remove_ends_one_handler_and_leaves_the_others",
    "TestSharedInformerMultipleRegistration": f"{INFORMER}.test_one_function_registered_twice_is_called_twice",
    "TestSharedInformerHandlerAbuse": f"{LIFE}.test_handlers_may_be_added_and_removed_while_events_flow",
    "TestStateSharedInformer, TestAddOnStoppedSharedInformer":
        f"{LIFE}.test_stop_is_quick_idempotent_and_final",
    "TestRemoveWhileActive": f"{INFORMER}.test_a_handler_may_remove_itself_and_add_others",
    "TestAddWhileActive": f"{INFORMER}.test_a_late_handler_sees_everything_and_misses_nothing",
    "TestShutdown": "test_informer_http.test_stop_ends_every_thread_at_once",
    "TestEventPanics": "test_callback_errors.test_a_handler_that_exits_or_fails_without_a_text_costs_only_that_event",
    # wait_test.go, informers/factory, dynamicinformer, metadatainformer, fake_controller_source_test.go
    "TestWaitFor, TestSyncResult": f"{LIFE}.test_wait_for_sync_of_several_names_all_that_are_missing",
    "TestWaitFor/logging": "test_informer_status.test_informers_that_have_not_synced_are_logged_in_one_line",
    "TestFilteredDynamicSharedInformerFactory": "test_factory.test_the_factorys_scope_is_the_default",
    "TestDynamicSharedInformerFactory":
        "test_informer_http.test_the_cache_follows_the_server_through_dropped_watches_and_compactions",
    "TestMetadataSharedInformerFactory": "test_informer_http.test_several_namespaces_and_metadata_only",
    "TestRCNumber": "../testing/test_fake_list_watch.test_a_watch_delivers_the_changes_after_its_version",
    "TestFakeControllerSource/ResetWatch": (
"../testing/test_fake_list_watch.test_dropped_watches_end_normally_or_with_the_error"
),
}  # fmt: skip

NOT_HERE = {
    "TestUndeltaStore, TestUpdateCallsPush": "a handler, or a sink of one's own, is told of each change",
    "TestTTLExpirationBasic, TestTTLList, TestTTLPolicy": "no expiring store; `cachetools` has them",
    "TestHeapBasic": "no heap is public; `heapq` is in the standard library",
    "TestMutationCache": "`wait_for` and `wait_for_deletion` wait for one's own writes instead of overlaying the cache",
    "TestLazy": "no lazily computed values",
    "TestWithStoreMetricsDefaulting": "metrics read `status()`; a store knows nothing of them",
    "TestPopBrokenItemsInBatch": "an object always has its key; what has none never becomes one",
    "TestRetryWithDeadline": "an error in the stream is always retried, with waits; there is no window in which",
    "TestToListWatcherWithWatchListSemantics": "`ReflectorConfig.watch_list`, or a refusal, says it of a source",
    "TestSharedInformerRemoveForeignHandler": "a registration removes itself; there are no foreign ones",
    "TestReflectorWatchHandler/rejected type": "a source gives objects of one resource; there are no types to mistake",
}

TESTS = Path(__file__).parent
FAST = ReflectorConfig(backoff=BackoffConfig(base=0.001, cap=0.01), _short_watch=0.0, watch_list=True)


@pytest.mark.parametrize("case", ELSEWHERE)
def test_cases_covered_elsewhere_refer_to_existing_tests(case: str) -> None:
    file, name = ELSEWHERE[case].rsplit(".", 1)
    text = (TESTS / f"{file}.py").read_text()
    assert re.search(rf"^def {name}\(", text, re.MULTILINE), ELSEWHERE[case]


def test_every_omitted_upstream_case_has_a_reason():
    assert not NOT_HERE.keys() & ELSEWHERE.keys()
    assert all(NOT_HERE.values())


# ---- cases of their own


def test_many_writers_lose_nothing_and_nothing_is_added_twice(informers):
    """TestHammerController."""
    source = FakeListWatch()
    informer, checker = informers(source), HistoryChecker()
    informer.add_event_handler(on_event=checker)
    informer.start()

    def write(number: int) -> None:
        dice = random.Random(number)
        names = [f"{number}-{name}" for name in range(5)]
        for step in range(100):
            name = dice.choice(names)
            if f"ns/{name}" not in source:
                source.add(pod(name))
            elif dice.random() < 0.5:
                source.modify(pod(name, step=str(step)))
            else:
                source.delete(f"ns/{name}")

    writers = [threading.Thread(target=write, args=(number,)) for number in range(10)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    checker.wait_for(lambda: source.objects().values())
    assert_cache_matches(informer, source)


def test_the_version_is_known_even_if_the_transform_removes_it(informers):
    """TestStoreResourceVersion, TestStoreResourceVersionWithNonMetaTransform."""
    source = FakeListWatch([pod("a")])

    def strip(obj: Object) -> Object:
        return Object.from_dict({"metadata": {"name": obj.name, "namespace": obj.namespace}})

    informer = informers(source, transform=strip)
    informer.start()
    informer.wait_for(source.add(pod("b")), 10)
    assert informer.lister.get("ns/b").resource_version == ""
    assert informer.status().sources[0].resource_version == "2"


def test_no_request_is_sent_if_stop_came_first(informers):
    """TestReflectorWatchStoppedBefore, TestReflectorHandleWatchStoppedBefore."""
    source, stop = FakeListWatch(), threading.Event()
    stop.set()
    Reflector(source, FakeSink()).run(stop)
    informer = informers(source)
    informer.run(stop)
    assert source.requests() == []
    with pytest.raises(InformerStopped):
        informer.start()


class FakeSink:
    """Takes everything in and can fail at a resync."""

    def __init__(self) -> None:
        self.objects: list[Object] = []
        self.resyncs = 0
        self.condition = threading.Condition()

    def add(self, obj: Object) -> None:
        with self.condition:
            self.objects.append(obj)
            self.condition.notify_all()

    update = delete = add

    def replace(self, objs, resource_version="", *, keep=()) -> None:
        for obj in objs:
            self.add(obj)

    def resync(self) -> None:
        with self.condition:
            self.resyncs += 1
            self.condition.notify_all()
        raise RuntimeError("no resync today")

    def wait(self, predicate) -> None:
        with self.condition:
            assert self.condition.wait_for(predicate, 10)


def test_an_error_event_closes_the_stream_that_brought_it():
    """TestCloseWatchChannelOnError."""
    source, sink = FakeListWatch([pod("a")]), FakeSink()
    reflector = Reflector(source, sink, reflector_config=FAST)
    reflector.start()
    sink.wait(lambda: len(sink.objects) == 1)
    source.drop_watches(InternalError("etcd"))
    source.add(pod("b"))
    sink.wait(lambda: "b" in [obj.name for obj in sink.objects])
    assert source.open_watches == 1
    assert reflector.stop(10)


def test_a_resync_that_fails_is_counted_and_ends_nothing():
    """TestReflectorResync. Upstream the error ends the watch, which did nothing wrong."""
    clock = FakeClock()
    source, sink = FakeListWatch([pod("a")], clock=clock), FakeSink()
    reflector = Reflector(source, sink, resync=10.0, clock=clock, random=lambda: 0.5)
    reflector.start()
    sink.wait(lambda: len(sink.objects) == 1)
    for count in (1, 2):
        clock.wait_for_sleepers(2)
        clock.advance(10.0)
        sink.wait(lambda count=count: sink.resyncs == count)
    source.add(pod("b"))
    sink.wait(lambda: len(sink.objects) == 2)
    assert len(source.requests("watch")) == 1
    assert reflector.stop(10)
    assert reflector.status().sink_errors == 2


@pytest.mark.own_process
def test_a_listed_object_does_not_keep_the_response_body_in_memory():
    """TestReflectorListExtract."""
    item = b'{"metadata":{"name":"p%d","namespace":"ns","uid":"%d","resourceVersion":"1"},"x":"' + b"x" * 10_000 + b'"}'
    tracemalloc.start()
    try:
        body = b'{"items":[' + b",".join(item % (number, number) for number in range(200)) + b"]}"
        page = ObjectDecoder("v1", "Pod").page(body)
        kept = page.items[100]
        del body, page
        assert kept.name == "p100"
        held, _ = tracemalloc.get_traced_memory()
        del kept
        held -= tracemalloc.get_traced_memory()[0]  # what else is traced may be Python's table of interned strings
    finally:
        tracemalloc.stop()
    assert 0 < held < 200_000  # of a list of two megabytes


def test_a_handler_is_removed_from_a_stopped_informer(informers, source, recorder):
    """TestRemoveOnStoppedSharedInformer."""
    informer = informers(source)
    registration = informer.add_event_handler(on_event=recorder)
    informer.start()
    recorder.wait(2)
    informer.stop(10)
    registration.remove(wait=True)
    registration.remove()


@pytest.mark.parametrize("when", ["never", "before", "after"])
def test_removing_and_waiting_ends_the_handlers_thread_in_every_phase(
    informers, source, recorder, living_threads, when
):
    """TestShutDownEventHandler_Lifecycles, TestRemoveEventHandler_SynchronousShutdown."""
    informer = informers(source)
    if when == "before":
        informer.start()
    registration = informer.add_event_handler(on_event=recorder)
    if when == "after":
        informer.start()
    if when != "never":
        recorder.wait(2)
    registration.remove(wait=True)
    assert not [name for name in living_threads() if name.startswith("handler ")]
    assert informer.status().handlers == ()


def test_a_handler_that_always_fails_still_receives_every_event(informers, source):
    """TestEventPanics/many. Upstream each costs a second."""
    told: list[str] = []
    done = threading.Event()

    def fail(event):
        told.append(event.object.name)
        if event.object.name == "last":
            done.set()
        raise RuntimeError("always")

    informer = informers(source)
    registration = informer.add_event_handler(on_event=fail)
    informer.start()
    for number in range(50):
        source.add(pod(f"p{number}"))
    source.add(pod("last"))
    assert done.wait(10)
    assert len(told) == 53
    registration.remove(wait=True)
    assert registration.statistics().failed == 53
    assert registration.has_synced()
