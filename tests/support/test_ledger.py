"""The ledger finds each fault, and only that one. Otherwise the suites that use it would prove nothing."""

import pytest

from tests.support.ledger import (
    AT_LEAST_ONCE,
    COMMIT_BACK,
    DOUBLED,
    END_BACK,
    GAP,
    LOST,
    MOVED,
    REORDERED,
    REPLACED,
    REREAD,
    RESET,
    SKIPPED,
    Ledger,
    Numbered,
)

pytestmark = pytest.mark.build(None)

A, B, C = (Numbered("writer", number) for number in range(3))
OTHER = Numbered("other", 0)


def written(*tolerated, offsets=(0, 1, 2)):
    """A, B and C are acknowledged in partition 0, and the group "g" must read them."""
    ledger = Ledger(*tolerated)
    ledger.add_reader("g")
    for offset, record in zip(offsets, (A, B, C), strict=True):
        ledger.acknowledge(0, offset, record)
    return ledger


def read(ledger, *offsets):
    for offset in offsets:
        ledger.read("g", 0, offset, (A, B, C)[offset])


def kinds(ledger):
    return {line.partition(" (")[0] for line in ledger.verdict()}


def kinds_in_log(ledger, *records):
    ledger.check_logs(lambda _: enumerate(records))
    return kinds(ledger)


def test_a_run_without_faults_has_an_empty_verdict():
    ledger = written()
    read(ledger, 0, 1, 2)
    ledger.commit("g", 0, 3)
    ledger.passed("g")

    question = ledger.question()
    question.answer_commit("server", "g", 0, 3)
    question.answer_end("server", 0, 3)
    assert kinds_in_log(ledger, A, B, C, OTHER) == set()
    assert str(ledger) == "3 records"


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ((), {LOST}),
        ((A, B), {LOST}),
        ((A, OTHER, C), {LOST}),
        ((OTHER, A, B, C), {MOVED}),
        ((A, B, C, B), {DOUBLED}),
        ((A, C, B), {MOVED, REORDERED}),
    ],
)
def test_a_wrong_log_is_found(log, expected):
    assert kinds_in_log(written(), *log) == expected


@pytest.mark.parametrize("unknown", [None, -1])
@pytest.mark.parametrize(
    ("log", "expected"), [((OTHER, A, B, C), set()), ((A, C), {LOST}), ((B, A, C), {REORDERED})]
)
def test_records_are_checked_without_their_offsets(unknown, log, expected):
    assert kinds_in_log(written(offsets=[unknown] * 3), *log) == expected


def test_only_records_below_the_start_may_be_deleted():
    for start, expected in (2, set()), (1, {LOST}):
        ledger = written()
        ledger.check_logs(lambda _: [(2, C)], {0: start})
        assert kinds(ledger) == expected


def test_a_record_that_is_acknowledged_during_the_check_is_not_lost():
    ledger = written()

    def read_log(_):
        yield from enumerate((A, B, C))
        ledger.acknowledge(0, 3, OTHER)

    ledger.check_logs(read_log)
    assert kinds(ledger) == set()


def test_a_tolerated_fault_is_counted_and_hides_no_other():
    ledger = written(*AT_LEAST_ONCE)
    assert kinds_in_log(ledger, A, B, A) == {LOST}
    assert ledger.counts == {DOUBLED: 1, LOST: 1}


def test_a_writer_with_retries_does_not_excuse_another():
    ledger = written()
    ledger.tolerate(AT_LEAST_ONCE, OTHER.writer)
    assert kinds_in_log(ledger, A, B, C, OTHER, OTHER) == set()
    assert kinds_in_log(ledger, A, B, C, C) == {DOUBLED}


def test_two_records_at_one_offset_are_found():
    acknowledged, was_read = written(), written()
    acknowledged.acknowledge(0, 1, OTHER)
    was_read.read("g", 0, 0, OTHER)
    assert kinds(acknowledged) == kinds(was_read) == {REPLACED}


def test_a_commit_past_an_unread_record_is_a_skip():
    ledger = written(GAP)
    read(ledger, 0, 2)
    ledger.commit("g", 0, 1)
    assert kinds(ledger) == set()
    ledger.commit("g", 0, 2)
    assert kinds(ledger) == {SKIPPED}


def test_a_skip_is_found_if_the_acknowledgement_comes_after_the_commit():
    ledger = written()
    read(ledger, 0, 1, 2)
    ledger.commit("g", 0, 4)
    ledger.acknowledge(0, 3, OTHER)
    assert kinds(ledger) == {SKIPPED}


def test_a_reader_without_commits_must_read_what_was_due():
    ledger = written(offsets=[None] * 3)
    due = ledger.unread("g")
    ledger.acknowledge(0, None, OTHER)
    for record in A, C:
        ledger.read("g", 0, None, record)

    ledger.passed("g", due)
    assert (kinds(ledger), ledger.counts[SKIPPED]) == ({SKIPPED}, 1)


def test_a_late_reader_must_read_the_earlier_records_of_its_places():
    ledger = written()
    ledger.add_reader("late")
    ledger.add_reader("elsewhere", places=[1])
    assert (len(ledger.unread("late")), ledger.unread("elsewhere")) == (3, [])


@pytest.mark.parametrize(("tolerated", "unread"), [((), 3), ((MOVED,), 2)])
def test_another_copy_counts_as_read_only_where_records_may_move(tolerated, unread):
    ledger = written(*tolerated, offsets=(1, 2, 3))
    read(ledger, 0)
    assert len(ledger.unread("g")) == unread


@pytest.mark.parametrize(("offset", "expected"), [(0, {RESET}), (1, {REREAD}), (2, set())])
def test_a_reader_that_goes_back_is_found(offset, expected):
    ledger = written()
    read(ledger, 0, 1)
    ledger.commit("g", 0, 1)
    read(ledger, offset)
    assert kinds(ledger) == expected


def test_a_gap_is_found_without_an_acknowledgement():
    ledger = Ledger()
    ledger.add_reader("g")
    read(ledger, 0, 2)
    assert kinds(ledger) == {GAP}


@pytest.mark.parametrize(("answer", "expected"), [(-1, {COMMIT_BACK}), (1, {COMMIT_BACK}), (2, set())])
def test_a_commit_may_not_be_below_one_before_the_question(answer, expected):
    ledger = written()
    read(ledger, 0, 1, 2)
    ledger.commit("g", 0, 2)
    question = ledger.question()
    ledger.commit("g", 0, 3)

    question.answer_commit("server", "g", 0, answer)
    assert kinds(ledger) == expected


@pytest.mark.parametrize(("answer", "expected"), [(2, {END_BACK}), (3, set())])
def test_an_end_may_not_be_below_a_record_before_the_question(answer, expected):
    ledger = written()
    question = ledger.question()
    ledger.acknowledge(0, 3, OTHER)

    question.answer_end("server", 0, answer)
    assert kinds(ledger) == expected
