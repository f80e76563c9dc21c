"""A member of the new group protocol commits while another member joins (KIP-1251)."""

import pytest

from tests.support.deployment import deployment
from tests.support.joins import join_consumer
from tests.support.kwire import Conn, mktopic
from tests.support.permissions import error, topics
from tests.support.wait import wait_until

pytestmark = [pytest.mark.main, pytest.mark.build("asan")]

STALE_MEMBER_EPOCH = 113


def test_an_earlier_epoch_counts_only_for_partitions_that_the_member_has_kept():
    with deployment("embedded") as server:
        conn = Conn(server.bootstrap, timeout=60)
        assert mktopic(conn, "kept") == mktopic(conn, "other") == 0
        worker = join_consumer(conn, "g", "worker", topics=["kept"])

        def beat():
            answer = conn.rq("ConsumerGroupHeartbeat", 1, worker)
            worker["epoch"] = answer["epoch"]
            return answer

        def is_assigned():
            beat()
            (member,) = conn.rq("ConsumerGroupDescribe", 1, {"groups": ["g"]})["groups"][0]["members"]
            return member["assigned"]["parts"]

        def commit(epoch, topic):
            request = {"group": "g", "member": "worker", "gen": epoch} | topics(topic, off=7)
            return error(conn.rq("OffsetCommit", 9, request))

        wait_until(is_assigned)
        earlier = worker["epoch"]
        join_consumer(conn, "g", "newcomer", topics=["other"])
        wait_until(lambda: beat()["epoch"] > earlier)

        assert commit(earlier, "kept") == 0
        assert commit(earlier, "other") == commit(worker["epoch"] + 1, "kept") == STALE_MEMBER_EPOCH
