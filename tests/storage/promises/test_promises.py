"""What an earlier program stored opens whole, and what a release accepted and served still works."""

import json
import tarfile

import pytest

from tests.storage.promises import folder, surface
from tests.support.builds import binary

SAMPLES = sorted(path.stem for path in folder.SAMPLES.glob("*.json"))
OLDEST = "9b780aa"
RELEASES = sorted(path.stem for path in surface.RELEASES.glob("*.served"))


def unpacked(sample, parent):
    with tarfile.open(folder.SAMPLES / f"{sample}.tar.xz") as archive:
        archive.extractall(parent / sample)
    return parent / sample


def formats(parent):
    return {one for end in folder.ENDS for one in folder.formats(parent / end)}


def is_in_main(sample):
    """./test opens the samples of the oldest and of the newest release, and --all the others too."""
    return sample in (OLDEST, max(RELEASES, key=lambda one: [int(number) for number in one.split(".")]))


@pytest.mark.parametrize("end", folder.ENDS)
@pytest.mark.parametrize("sample", [pytest.param(one, marks=[pytest.mark.main] * is_in_main(one)) for one in SAMPLES])
def test_clients_see_in_a_sample_what_they_saw_when_it_was_made(sample, end, tmp_path):
    recorded = json.loads((folder.SAMPLES / f"{sample}.json").read_bytes())
    with folder.server_on(unpacked(sample, tmp_path) / end) as server:
        if end == "stopped":  # the second start reads what the upgrade wrote
            assert server.stop() == 0
            server.start()
        else:  # after another boot this folder looks like a power cut, which removes members
            recorded["seen"] = {what: one for what, one in recorded["seen"].items() if not what.startswith("members of")}

        seen = folder.observe(server, recorded["token"])
        assert {what: seen.get(what) for what in recorded["seen"]} == folder.with_ids(recorded["seen"])
        assert " error " not in server.log()


def test_only_the_start_that_converts_a_folder_logs_a_conversion(tmp_path):
    with folder.server_on(unpacked(OLDEST, tmp_path) / "stopped") as server:
        (line,) = [line for line in server.log().splitlines() if "converted the data folder" in line]
        assert " from_version=4 to_version=" in line
        assert server.stop() == 0
        assert "converted" not in server.start().log()

    with folder.server_on(tmp_path / "new") as server:
        assert "converted" not in server.log()


def test_every_format_that_the_program_writes_has_a_sample(tmp_path):
    folder.store(tmp_path)
    empty = {column for column, count in folder.columns(tmp_path / "stopped").items() if count == 0}
    empty = {column for column in empty if not column.startswith("leftovers.")}  # rows only during a deletion
    assert not empty, "store() of folder.py must fill these columns"

    kept = {one for sample in SAMPLES for one in formats(unpacked(sample, tmp_path))}
    new = sorted((formats(tmp_path) | formats(folder.back_up(tmp_path, binary()))) - kept)
    assert not new, f"no sample has {new}: see tests/storage/promises/README.md"


@pytest.mark.build("release", reason="it starts the program hundreds of times")
@pytest.mark.repeated("asan")
def test_the_settings_of_all_releases_are_accepted(tmp_path):
    settings = surface.Settings(binary(), tmp_path)
    recorded = [one for release in RELEASES for one in json.loads((surface.RELEASES / f"{release}.json").read_bytes())]
    distinct = {frozenset(one.items()): one for one in recorded}  # releases share most of their configurations
    assert {settings.refusal(one) for one in distinct.values()} == {None}


def test_the_defaults_requests_and_metrics_of_all_releases_are_served(tmp_path):
    lines = [line for one in RELEASES for line in (surface.RELEASES / f"{one}.served").read_text().splitlines()]
    lost = set(surface.unfolded(lines)) - set(surface.facts(binary(), tmp_path))
    assert lines and not lost, "\n".join(sorted(lost))
