"""The age of committed offsets over restarts of the embedded log (D11-67). The retention is 7 days."""

import os
from pathlib import Path

import pytest

from tests.support.asks import commit, commits, connect, done
from tests.support.joins import join_classic
from tests.support.kwire import mktopic
from tests.support.preload import compile_library
from tests.support.server import Server
from tests.support.wait import wait_until

LAST = "zz"  # a check goes by name, so it has passed all other groups when this one has expired


class AgingServer(Server):
    """Its clocks jump. No connection or member outlasts a jump."""

    def start(self):
        self.clock = Path(self.folder, "minutes")
        if not self.clock.exists():
            self.clock.touch()
            self.library = compile_library("support/later_date", self.folder)

        sanitizer = f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        clocks = [f"LATER_DATE={self.clock}", f"LATER_UPTIME={self.clock}"]
        return super().start(["env", f"LD_PRELOAD={self.library}", sanitizer, *clocks])

    def pass_days(self, days):
        os.truncate(self.clock, self.clock.stat().st_size + round(days * 24 * 60))

    def restart(self, days_down=0):
        assert self.stop() == 0
        self.pass_days(days_down)
        self.start()
        self.groups()

    def commit(self, *groups):
        with connect(self) as conn:
            for group in groups:
                commit(conn, group, "t", 0)

    def join(self, group, leaves=False):
        with connect(self) as conn:
            member = join_classic(conn, group, "t")
            if leaves:
                done(conn.rq("LeaveGroup", 1, {"group": group, "member": member["member"]}))

    def groups(self):
        """Those with offsets. The request also wakes the coordinator's loop after a jump."""
        with connect(self) as conn:
            listed = [group["group"] for group in done(conn.rq("ListGroups", 4))["groups"]]
            return [group for group in listed if commits(conn, group)]

    def groups_after(self, days, expiring=LAST):
        self.pass_days(days)
        nudges = iter([0.01] * 50)  # a check that ends just after the jump sets its timer from the new time

        def has_expired():
            self.pass_days(next(nudges, 0))
            return expiring not in self.groups()

        wait_until(has_expired, f"the expiry of {expiring}", pause=0.05)
        return self.groups()


@pytest.fixture
def server():
    # An event loop reads the clock once in each iteration. So a connection that is opened after a jump can get
    # its idle deadline from the time before the jump.
    with AgingServer(GROUP_INITIAL_REBALANCE_DELAY_MS=0, GROUP_MAX_GROUPS=3, IDLE_TIMEOUT_SECS=2**31 - 1) as running:
        with connect(running) as conn:
            assert mktopic(conn, "t") == 0
        yield running


def test_offsets_expire_over_restarts_from_the_time_when_the_last_member_left(server):
    server.commit("early", "late", "stayed", LAST)
    server.join("early", leaves=True)
    for _ in range(2):
        server.pass_days(3)
        server.restart()

    server.join("late", leaves=True)
    server.join("stayed")
    server.kill()
    server.start()
    assert server.groups() == ["early", "late", "stayed", LAST]
    assert server.groups_after(2) == ["late", "stayed"]

    server.restart()
    assert server.groups_after(6, "late") == ["stayed"]


def test_downtime_does_not_count(server):
    server.commit(LAST)
    server.pass_days(6)
    server.commit("recent")
    server.restart(days_down=365)
    assert server.groups_after(2) == ["recent"]


def test_a_short_run_with_an_old_date_does_not_age_its_commits(server):
    server.commit(LAST)
    server.pass_days(6)
    server.restart(days_down=-3)
    server.commit("fresh")
    server.restart(days_down=3)
    assert server.groups_after(5) == ["fresh"]


def test_an_evicted_group_keeps_its_offsets_and_those_of_no_other_group(server):
    server.commit("evicted", LAST)
    server.pass_days(6)
    for group in ("evicted", "x", "y", "z"):
        server.join(group, leaves=True)
    assert server.groups_after(2) == ["evicted"]


def test_ages_begin_again_if_a_group_may_have_had_members(server):
    server.commit("used")
    server.pass_days(6)
    server.restart()
    server.join("used")
    server.kill()
    Path(server.data, "members.boot").write_bytes(b"12345678")  # as after a power cut
    server.start()

    # No offset can expire on these days, so no event marks the end of a check.
    for _ in range(6):
        assert server.groups() == ["used"]
        server.pass_days(1)
    server.restart()
    assert server.groups() == ["used"]
    assert server.groups_after(2, "used") == []


def test_the_log_names_each_group_whose_offsets_expire(server):
    groups = ["a", "b", "c", "d", LAST]
    server.commit(*groups)
    assert server.groups_after(8) == []
    for group in groups:
        server.wait_for_line(f'"deleted expired offsets of an inactive group" group="{group}"')
