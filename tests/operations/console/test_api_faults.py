"""The console with several gateways, without Iggy, and during a stop."""

import concurrent.futures
import contextlib
import http.client

import pytest

from tests.operations.console.api_client import Api, Clients, serving
from tests.support.deployment import deployment
from tests.support.server import page
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("tsan")

ROUTES = ["overview", "topics", "topic?name=t", "records?topic=t", "groups", "group?id=g"]


def fill(server, group="g"):
    kafka = Clients(server)
    kafka.create("t")
    kafka.send("t", [{"value": "v" * 100}] * 5, "gzip")
    kafka.commit(group, ("t", 0, 2))
    return kafka


def test_a_gateway_names_the_coordinator_of_a_group_that_it_does_not_have():
    with deployment("0.12", gateways=2) as gateways:
        name = gateways.group_of(2)
        fill(gateways[1], name)

        def is_shown():
            """The owner can change on a busy machine."""
            owner = gateways.owner(name)
            answers = {node: Api(gateways[node]).ask("group", id=name)[1] for node in (1, 2)}
            seen = {n: (a.get("coordinator"), a.get("state"), a.get("lag")) for n, a in answers.items()}
            is_right = seen == {owner: (owner, "Empty", "3"), 3 - owner: (owner, None, None)}
            is_right = is_right and answers[owner]["rebalances"] and answers[3 - owner]["rebalances"] is None
            addresses = [one["address"] for one in answers[1].get("gateways", [])]
            return is_right and addresses == gateways.bootstrap.split(",")

        wait_until(is_shown, seconds=90)


@pytest.mark.parametrize("fault", ["kill", pytest.param("pause", marks=pytest.mark.release(builds=["asan"]))])
def test_an_outage_of_iggy_gives_clear_answers(fault):
    with serving("0.12") as (server, iggy), concurrent.futures.ThreadPoolExecutor(len(ROUTES)) as pool:
        api = Api(server)
        fill(server)
        assert api.get("overview")["iggy_nodes"] == [{"address": iggy.iggy_address, "state": "up"}]
        getattr(iggy, fault)()

        errors = pool.map(lambda route: wait_until(lambda: api.ask(route)[1].get("error"), seconds=90), ROUTES[1:])
        assert page(api.address, "/live")[0] == 200
        assert "Iggy" in wait_until(lambda: api.get("overview")["problem"], seconds=90)
        assert {error.split(": ")[-1] for error in errors} == {"Iggy does not answer"}
        iggy.kill()


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_the_server_stops_during_requests(kind):
    with concurrent.futures.ThreadPoolExecutor(len(ROUTES)) as pool, serving(kind) as (server, _):
        api, kafka, served = Api(server), fill(server), set()

        def poll(route):
            while server.process.returncode is None:
                with contextlib.suppress(OSError, http.client.HTTPException):
                    served.add((route, api.ask(route)[0]))

        polls = pool.map(poll, ROUTES)
        kafka.send("t", [{"value": "v"}] * 100)
        wait_until(lambda: served >= {(route, 200) for route in ROUTES}, seconds=90)
        assert server.stop() == 0, server.log()[-4000:]
        list(polls)
        assert {status for _, status in served} <= {200, 503}


@pytest.mark.build("asan")
def test_waiting_requests_leave_room_for_health_checks():
    with serving("0.12") as (server, iggy), concurrent.futures.ThreadPoolExecutor(12) as pool:
        api = Api(server)
        iggy.pause()
        asked = [pool.submit(api.ask, "records?topic=t") for _ in range(12)]

        assert next(concurrent.futures.as_completed(asked)).result() == (
            503,
            {"error": "the console is busy"},
        )
        assert [page(api.address, path)[0] for path in ("/live", "/ready")] == [200, 503]
        assert {one.result()[0] for one in asked} == {503}
        iggy.resume()
        wait_until(lambda: api.ask("topics")[0] == 200, seconds=90)
