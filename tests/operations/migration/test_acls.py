"""--acls, and the dry run's list of what stays behind."""

import json
import os

import pytest
from confluent_kafka import KafkaError, ShareConsumer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from tests.operations.migration.secured import WholeMove, acl, filled, login, losing_requests, secured_kafka, secured_server
from tests.operations.migration.test_refusals import assert_one_error
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.peers import HOME, need
from tests.support.server import ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

CREATE_ACLS = 30
RULES = [
    "allow * read topic *",
    "deny guest read topic pay*",
    "allow app write topic orders",
    "allow guest write topic orders 192.0.2.1",
    "allow app read group bill*",
    "allow guest read group shop",
    "allow app create cluster",
]
MOVER = ["allow mover all topic *", "allow mover read group *"]


@pytest.fixture(scope="module")
def source():
    with secured_server() as side:
        yield filled(side)


@pytest.fixture(scope="module")
def strict_kafka():
    with secured_kafka(allows_everyone=False) as side:
        yield filled(side)


@pytest.fixture
def target():
    with secured_server() as side:
        yield side


@pytest.fixture
def whole(source, target, tmp_path):
    source.set_acls(*RULES)
    return WholeMove(source, target, tmp_path)


def current_library():
    need("librdkafka")
    sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return os.environ | {"LD_PRELOAD": f"{HOME}/librdkafka/lib/librdkafka.so.1", "ASAN_OPTIONS": sanitizer}


def access_of(server, user):
    """What a stock client of this user can do."""
    side, found = Side(server.bootstrap, **login(user)), {}
    producer = side.producer(**{"enable.idempotence": False})

    for topic, group in ("orders", "shop"), ("pay.eu", "billing"):
        producer.produce(topic, "x", on_delivery=lambda error, m: found.update({f"write {m.topic()}": error}))

        consumer = side.consumer({"app": "billing", "guest": "shop"}[user])
        consumer.assign([TopicPartition(topic, 0, 0)])
        found[f"read {topic}"] = consumer.poll(PATIENCE_S).error()
        consumer.close()

        refusal = side.admin.describe_consumer_groups([group])[group].exception()
        found[f"use {group}"] = refusal and refusal.args[0]

    assert producer.flush(PATIENCE_S) == 0
    refusals = {KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.GROUP_AUTHORIZATION_FAILED}
    assert {error.code() for error in found.values() if error} <= refusals, found
    return {action for action, error in found.items() if not error}


def test_acls_are_previewed_copied_once_and_verified(whole):
    assert "would create 7 of 7 ACLs" in whole.run("--dry-run", "--acls")
    whole.run()
    assert_one_error(whole.run("--verify", "--acls", code=1), "lacks 7 of 7", "Deny Read for User:guest on topic pay*")
    assert not whole.target.acls()

    assert "created 7 of 7 ACLs" in whole.run("--acls")
    assert "has all 7 ACLs" in whole.run("--acls")
    assert whole.target.acls() == whole.source.acls() == set(map(acl, RULES))

    output = whole.run("--verify", "--acls", "--json")
    table = json.loads(output[output.index("{") :])
    assert table["verdict"] == "equal"
    assert [row["state"] for row in table["rows"] if row["kind"] == "acls"] == ["copied"]


@pytest.mark.release("upgrades", builds=["release"])
def test_stock_clients_have_the_same_access_as_on_apache_kafka(strict_kafka, target, tmp_path):
    strict_kafka.set_acls(*RULES)
    WholeMove(strict_kafka, target, tmp_path).run("--acls")

    for server in strict_kafka, target:
        assert access_of(server, "app") == {"read orders", "read pay.eu", "write orders", "use billing"}
        assert access_of(server, "guest") == {"read orders", "use shop"}


def test_a_selection_keeps_the_denials_of_its_wildcards_and_no_acl_of_another_group(whole):
    output = whole.run("--acls", "--topics=orders", "--groups=shop")
    assert whole.target.acls() == {acl(text) for text in RULES if "cluster" not in text and "bill" not in text}
    assert "stay behind" in output and "Allow Create for User:app on cluster" in output


def test_an_acl_that_the_source_has_revoked_stays_and_prevents_equal(whole):
    whole.target.set_acls("allow guest write topic pay.eu")
    whole.run("--acls")

    output = whole.run("--verify", "--acls")
    assert "Allow Write for User:guest on topic pay.eu" in output and "Equal" not in output
    assert acl("allow guest write topic pay.eu") in whole.target.acls()


@pytest.mark.release("upgrades", builds=["release"])
def test_a_source_without_an_authorizer_is_not_equal_to_a_target_with_a_denial(kafka, whole, tmp_path):
    move = Move(kafka, whole.target, tmp_path, "--acls", *whole.user("to", ROOT_USER))
    kafka.create(move.name("orders"))
    move.run()
    for user in ROOT_USER, None:
        assert "Equal" in move.run("--verify", *whole.user("to", user))

    whole.target.set_acls("deny app read topic *")
    output = move.run("--verify")
    assert "Deny Read for User:app" in output and "Equal" not in output


def test_an_empty_list_of_acls_gets_a_note(whole):
    whole.source.set_acls()
    assert "the source lists no ACLs" in whole.run("--acls", "--dry-run")


@pytest.mark.release("upgrades", builds=["release"])
def test_acls_whose_creation_times_out_are_unknown_in_a_finished_copy(whole):
    with losing_requests(whole.target, CREATE_ACLS) as address:
        output = whole.run("--acls", f"--to={address}", "--timeout=10", code=1)

    assert_one_error(output, "the target does not create ACLs")
    assert "Copied 4 records" in output and "Unknown: ACLs." in output


def test_a_part_of_the_sources_acls_is_not_copied(whole):
    whole.source.set_acls(*RULES, *MOVER)
    output = whole.run("--acls", *whole.user("from", "mover"), code=1)
    assert_one_error(output, "the source does not show all ACLs", "Describe on the cluster")

    assert_one_error(whole.run("--acls", *whole.user("from", None), code=1), "the source serves no stored ACLs")
    assert not whole.target.acls()


@pytest.mark.parametrize(("kind", "user"), [("embedded", None), ("0.11", "iggy")])
def test_a_target_without_acls_is_an_error_and_gets_the_records(source, tmp_path, kind, user):
    source.set_acls(*RULES)
    with secured_server(kind) as target:
        move = WholeMove(source, target, tmp_path)
        for mode in ["--dry-run"], []:
            assert_one_error(move.run("--acls", *move.user("to", user), *mode, code=1), "the target stores no ACLs")
        assert target.read("orders") == source.read("orders")


def test_the_targets_user_needs_alter_on_the_cluster(whole):
    options = ["--acls", *whole.user("to", "mover")]
    for more in [], ["allow mover describe cluster"]:
        whole.target.set_acls(*MOVER, *more)
        assert_one_error(whole.run(*options, "--dry-run", code=1), "the target", "Alter on the cluster")

    whole.target.set_acls(*MOVER, "allow mover alter cluster")
    whole.run(*options)
    assert "Equal" in whole.run(*options, "--verify")


def test_the_import_does_not_lock_itself_out(whole):
    whole.source.set_acls("deny * write topic orders", "allow app write topic *")
    whole.target.set_acls(*MOVER, "allow mover alter cluster")
    before = whole.target.acls()

    assert_one_error(whole.run("--acls", *whole.user("to", "mover"), code=1), "lock the import out", "root user")
    assert whole.target.acls() == before

    whole.run("--acls")
    assert whole.target.acls() == before | whole.source.acls()


def test_rules_that_differ_on_the_target_are_named(whole):
    whole.source.set_acls("allow ANONYMOUS read topic orders", "allow app read group shop")
    output = whole.run("--acls")
    assert "which have no ACL: pay.eu\n" in output
    assert "no effect there: Allow Read for User:ANONYMOUS on topic orders\n" in output


@pytest.mark.release("upgrades", builds=["release"])
def test_after_a_refused_denial_nothing_is_allowed(strict_kafka, target, tmp_path):
    strict_kafka.set_acls(*RULES, f"deny {'x' * 300} read topic orders")
    move = WholeMove(strict_kafka, target, tmp_path)

    for mode in ["--dry-run"], []:
        assert_one_error(move.run("--acls", *mode, code=1), "the target refuses", "255 bytes")
    assert target.acls() == {acl("deny guest read topic pay*")}


@pytest.mark.release("upgrades", builds=["release"])
def test_acls_of_transactional_ids_need_the_newer_library(whole):
    whole.source.set_acls("allow app write transactional_id till")
    assert "cannot copy these ACLs" in whole.run("--acls")

    whole.run("--acls", env=current_library())
    assert whole.target.acls() == whole.source.acls()


@pytest.mark.release("upgrades", builds=["release"])
def test_thousands_of_acls_go_back_to_apache_kafka(strict_kafka, target, tmp_path):
    strict_kafka.set_acls()
    target.create("back")
    target.set_acls(*RULES, *(f"allow app read topic t{number}" for number in range(2500)))
    move = WholeMove(target, strict_kafka, tmp_path)

    move.run("--acls")
    assert strict_kafka.acls() == target.acls()
    assert "Equal" in move.run("--acls", "--verify")
    strict_kafka.delete("back")


# ---- what stays behind ----


def set_session_timeout(side, group):
    entry = ConfigEntry("consumer.session.timeout.ms", "50000", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("group", group, incremental_configs=[entry])
    side.admin.incremental_alter_configs([resource])[resource].result()

    def shown():
        return side.admin.describe_configs([resource])[resource].result()[entry.name].value

    wait_until(lambda: shown() == entry.value, "the group's setting", PATIENCE_S)
    return f"group settings do not carry over: {entry.name}=50000 of {group}\n"


def test_a_dry_run_lists_what_stays_behind(whole):
    setting = set_session_timeout(whole.source, "shop")
    output = whole.run("--dry-run")
    assert "7 ACLs, which do not carry over without --acls. Principals: User:*, User:app, User:guest\n" in output
    assert setting in output and "quotas" in output and "hosted schema registry" in output

    whole.source.create("_schemas")
    assert "schema registry, and is copied" in whole.run("--dry-run")
    assert "schema registry, and is not selected" in whole.run("--dry-run", "--topics=orders")
    whole.source.delete("_schemas")


@pytest.mark.release("upgrades", builds=["release"])
def test_the_newer_library_also_names_the_users(whole):
    setting = set_session_timeout(whole.source, "shop")
    output = whole.run("--dry-run", env=current_library())
    assert setting in output and any("with SCRAM" in line and "mover" in line for line in output.splitlines())


@pytest.mark.release("upgrades", builds=["release"])
def test_a_dry_run_names_the_share_groups_and_group_settings_of_apache_kafka(strict_kafka, target, tmp_path):
    setting = set_session_timeout(strict_kafka, "shop")
    consumer = ShareConsumer(strict_kafka.settings | {"group.id": "queue"})
    consumer.subscribe(["orders"])

    def has_joined():
        consumer.poll(0.1)
        return "__share_group_state" in strict_kafka.topics()

    wait_until(has_joined, "the share group", PATIENCE_S)
    consumer.close()

    output = WholeMove(strict_kafka, target, tmp_path).run("--dry-run")
    assert setting in output and "one of the two types: queue\n" in output
