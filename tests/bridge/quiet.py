"""Many topics without records."""

from tests.support.kwire import fetch_body

BEYOND_WAITS = [f"quiet-{number}" for number in range(760)]  # a loop has 720 waits at Iggy


def create(conn, names):
    topics = [{"name": name, "n": 1, "rf": -1, "assigns": [], "configs": []} for name in names]
    answer = conn.rq("CreateTopics", 5, {"topics": topics, "timeout": 60000, "validate": False}, t=60)
    assert {topic["err"] for topic in answer["topics"]} == {0}, answer


def fetch_topics(conn, names, wait_ms=150):
    """The topics that have records, in one Fetch from their beginning."""
    answer = conn.rq("Fetch", 11, fetch_body(11, [(name, 0, 0) for name in names], wait=wait_ms), t=60)
    return {topic["name"] for topic in answer["topics"] if topic["parts"][0]["rec"]}
