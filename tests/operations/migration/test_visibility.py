"""The import says "Equal" only with evidence that the source hides no selected topic or group."""

import contextlib
import re
import shlex
import signal

import pytest
from confluent_kafka.admin import AclBindingFilter

from tests.operations.migration.secured import WholeMove, filled, losing_requests, secured_kafka, secured_server
from tests.operations.migration.test_acls import current_library
from tests.operations.migration.test_refusals import assert_one_error, errors
from tests.support.gated import one_in
from tests.support.server import ROOT_USER

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

DESCRIBE_ACLS = 29
READS = ["allow mover read topic *", "allow mover describe_configs topic *", "allow mover describe group *"]
RESTRICTED = "Not verified: the user is restricted"
CODES = {"Not": 1, "not": 3}  # by the first word of a verdict
LISTS = "allow mover describe cluster"

SOURCES = {
    "embedded": secured_server,
    "bridge": lambda: secured_server("0.11"),
    "kafka": lambda: secured_kafka(allows_everyone=False),
    "open-kafka": lambda: secured_kafka(allows_everyone=True),
}


def sources(*kinds):
    cases = [pytest.param(kind, marks=[pytest.mark.release] if "kafka" in kind else []) for kind in kinds]
    if all("kafka" in kind for kind in kinds):
        cases = one_in("upgrades", "open-kafka", kinds)
    return pytest.mark.parametrize("copied", cases, indirect=True)


@pytest.fixture(scope="module")
def moves():
    """The moves by their source, and the stack that stops their servers."""
    with contextlib.ExitStack() as stack:
        yield {}, stack


@pytest.fixture
def copied(request, moves, tmp_path_factory):
    """A move after a super user's copy, from a source without ACLs."""
    kind, (known, stack) = request.param, moves
    if kind not in known:
        source, target = stack.enter_context(SOURCES[kind]()), stack.enter_context(secured_server())
        known[kind] = WholeMove(filled(source), target, tmp_path_factory.mktemp(kind))
        known[kind].run()

    move = known[kind]
    if kind != "bridge":
        move.source.set_acls()
    yield move
    assert set(move.source.topics()) - {"__consumer_offsets", "__kafka_offsets"} == {"orders", "pay.eu"}, "a probe has created a topic"
    assert move.source.groups() == ["billing", "shop"]


def verify(move, verdict, *options, user="mover", **how):
    output = move.run("--verify", *move.user("from", user), *options, code=CODES.get(verdict.split()[0], 0), **how)
    assert verdict in output.splitlines()[-1], output
    return output


def advised(output):
    return shlex.split(re.search(r"--exclude-\w+=('.*'|[^\s,]+)", output)[0])


@sources("embedded", "bridge")
def test_a_super_user_needs_no_acl_for_the_proof(copied):
    verify(copied, "Equal", user=ROOT_USER)


@sources("kafka", "open-kafka")
def test_a_kafka_without_acls_is_proven_by_a_newer_library_or_by_one_acl(copied):
    assert "add one ACL on an unused topic" in verify(copied, "not proven", user=ROOT_USER)
    assert copied.report("--verify-new", *copied.user("from", ROOT_USER), code=3)["verdict"] == "unproven"
    verify(copied, "Equal", user=ROOT_USER, env=current_library())

    copied.source.set_acls("allow app read topic unused")
    verify(copied, "Equal", user=ROOT_USER)


@sources("embedded", "kafka")
@pytest.mark.parametrize("is_newer", [False, True])
def test_permission_for_the_brokers_settings_is_no_proof(copied, is_newer, request):
    copied.source.set_acls(*READS, "allow * describe_configs cluster", "deny * all topic pay.eu")
    how = {"env": current_library()} if is_newer else {}
    can_know = is_newer or request.node.callspec.params["copied"] == "embedded"
    output = copied.run("--verify", *copied.user("from", "mover"), code=1 if can_know else None, **how)
    assert "Equal" not in output and "not proven" in output


@sources("embedded", "kafka")
def test_a_user_of_one_topic_fails_the_verification_unless_it_names_it(copied):
    copied.source.set_acls("allow mover read topic orders", "allow mover describe_configs topic orders", "allow mover describe group shop")
    verify(copied, RESTRICTED, r"--exclude-topics=pay\.eu", "--exclude-groups=billing")
    verify(copied, "Equal", "--topics=orders", "--groups=shop")


@sources("embedded", "bridge")
def test_a_client_without_a_login_gets_equal_where_no_acl_applies(copied):
    verify(copied, "Equal", user=None)


@sources("embedded", "kafka")
def test_the_named_permission_gives_the_proof(copied):
    copied.source.set_acls(*READS)
    assert "grant it Describe on the cluster" in verify(copied, RESTRICTED)

    copied.source.set_acls(*READS, LISTS)
    verify(copied, "Equal")


@sources("embedded", "kafka")
def test_a_list_of_names_needs_no_further_permission(copied):
    copied.source.set_acls(*READS, "deny * describe topic secret")
    verify(copied, "Equal", r"--topics=orders|pay\.eu", "--groups=shop|billing")
    assert_one_error(verify(copied, "Not ", "--topics=orders|paymnets", "--groups=shop"), "no topic named paymnets")
    assert_one_error(verify(copied, "Not ", "--topics=pay.eu|pay.us", "--groups=billing"), "no topic named pay.us")
    assert_one_error(verify(copied, "Not ", "--topics=orders|secret", "--groups=shop"), "topic secret")


@sources("embedded", "kafka")
@pytest.mark.parametrize("name", ["secret.eu", "secret.*"])
def test_a_denied_topic_is_unknown_until_it_is_excluded(copied, name):
    copied.source.set_acls(*READS, LISTS, f"deny * all topic {name}", "allow app read topic deleted")
    output = verify(copied, "Not ")
    assert_one_error(output, f"topic {name}:", "Grant")
    verify(copied, "Equal", *advised(output))


@sources("embedded", "kafka")
def test_a_denied_group_is_unknown_until_it_is_excluded(copied):
    copied.source.set_acls(*READS, LISTS, "deny mover describe group billing")
    output = verify(copied, "Not ")
    assert_one_error(output, "group billing", "--exclude-groups")
    verify(copied, "Equal", "--exclude-groups=billing")


@sources("embedded", "kafka")
def test_permissions_for_a_prefix_prove_a_pattern_within_it(copied):
    own = [text.replace("topic *", "topic ord*") for text in READS] + [LISTS, "allow app read topic pay*"]
    copied.source.set_acls(*own)
    assert "the topic __consumer_offsets" in verify(copied, RESTRICTED, "--topics=order.*")

    copied.source.set_acls(*own, "allow mover describe topic __consumer_offsets")
    verify(copied, "Equal", "--topics=order.*")
    assert "no permission for all topics" in verify(copied, RESTRICTED, "--topics=.*ders")


@sources("embedded")
def test_the_acl_of_an_application_closes_its_groups(copied):
    copied.source.set_acls(*READS[:2], LISTS, "allow mover all group __unnamed_groups", "allow app read group audit*")
    output = verify(copied, "Not ")
    assert_one_error(output, "group audit*:", "Grant")
    verify(copied, "Equal", *advised(output))


@sources("embedded")
def test_a_pattern_that_matches_nothing_is_only_noted(copied):
    assert "no topic that begins with tmp-" in verify(copied, "Equal", "--topics=orders|tmp-[0-9]+", "--groups=shop", user=ROOT_USER)


@sources("bridge")
def test_iggys_permissions_for_all_topics_are_a_proof(copied):
    copied.source.users.create("reader", bytes(6) + b"\1" * 4 + b"\0")  # manage and read topics, poll and send
    verify(copied, "Equal", user="reader")


@sources("bridge")
def test_iggys_permission_for_one_topic_is_no_proof(copied):
    copied.source.users.create("narrow", copied.source.users.rights_on("orders", (0, 1, 1, 0)))
    assert "no permission for all topics" in verify(copied, RESTRICTED, "--topics=ord.*", user="narrow")


@sources("open-kafka")
@pytest.mark.parametrize("user", ["mover", None])
def test_the_acl_of_an_application_hides_its_topic_in_each_mode(copied, user):
    copied.source.set_acls("allow app read topic pay.eu")
    for mode in ["--dry-run"], [], ["--verify"]:
        output = copied.run(*copied.user("from", user), *mode, code=1)
        assert any("topic pay.eu" in line and "Grant" in line for line in errors(output)), output


@sources("open-kafka")
def test_a_group_behind_acls_that_cannot_be_listed_prevents_equal(copied):
    copied.source.commit("audit", ("orders", 0, 1))
    copied.source.set_acls("allow app read group audit", "allow app describe cluster")
    assert "may hide groups" in verify(copied, RESTRICTED)
    assert_one_error(verify(copied, "Not ", "--groups=shop|audit"), "group audit", "Grant")
    assert "may not list all of them" in copied.run("--dry-run", *copied.user("from", "mover"))
    copied.source.admin.delete_consumer_groups(["audit"])["audit"].result()


@pytest.mark.release("upgrades", builds=["release"])
def test_a_probe_that_times_out_does_not_hold_up_the_records(tmp_path):
    with secured_server() as source, secured_server() as target, losing_requests(source, DESCRIBE_ACLS) as address:
        output = WholeMove(filled(source), target, tmp_path).run(f"--from={address}", "--timeout=10", code=1)

        assert_one_error(output, "the source does not list its ACLs")
        assert "Unknown: which topics or groups to copy." in output
        assert target.read("orders") == source.read("orders")


@pytest.mark.release("upgrades", builds=["release"])
def test_follow_copies_a_hidden_topic_once_it_is_granted(tmp_path):
    with secured_server() as source, secured_server() as target:
        move, denial = WholeMove(filled(source), target, tmp_path), "deny * all topic pay.eu"
        source.set_acls(*READS, LISTS, denial)

        with move.following(*move.user("from", "mover")) as process:
            assert "pay.eu" not in target.topics()
            denials = AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "DENY")
            source.admin.delete_acls([denials])[denials].result()

            process.send_signal(signal.SIGINT)
            output = process.stdout.read()
            assert process.wait() == 0, output
        assert target.read("pay.eu") == source.read("pay.eu")
