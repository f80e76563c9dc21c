"""A pytest plugin for tools/check_suites: prints one line with the tests that a command finds and selects."""

import json

found = []


def pytest_itemcollected(item):
    found.append(item)


def pytest_collection_finish(session):
    selected = set(session.items)
    tests = [
        {
            "file": str(item.path),
            "name": item.nodeid.partition("::")[2],
            "markers": [marker.name for marker in item.iter_markers()],
            "selected": item in selected,
        }
        for item in found
    ]
    print("\ntests:", json.dumps(tests))
