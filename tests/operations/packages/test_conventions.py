"""What code hosts and registries read: security policy, issue template, image labels and changelog."""

import re
import shlex
import subprocess

import pytest
import tomllib
import yaml

from tests import ROOT

pytestmark = pytest.mark.build(None)

VERSION = re.search(r"kafka VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]


def release_commits():
    """The commit of each version in the changelog, newest first. It is empty where none is given."""
    return dict(re.findall(r"^## (\d\S+) .*\n\n(?:Commit (\w+)\.)?", (ROOT / "CHANGELOG.md").read_text(), re.M))


def test_a_host_finds_the_security_policy_before_the_page_about_tls():
    in_githubs_order = [ROOT / directory / "SECURITY.md" for directory in (".github", ".", "docs")]
    first = next(path for path in in_githubs_order if path.exists())
    assert first.read_text().startswith("# Security policy\n")


def test_the_issue_template_asks_for_the_output_that_the_manual_asks_for():
    _, header, body = (ROOT / ".github/ISSUE_TEMPLATE/bug_report.md").read_text().split("---\n", 2)
    assert {"name", "about"} <= yaml.safe_load(header).keys()  # GitHub lists no template without them

    section = (ROOT / "docs/TROUBLESHOOTING.md").read_text().split("\n## Report a bug")[1].split("\n## ")[0]
    option = re.compile(r"--\w[\w-]+")
    assert set(option.findall(body)) == set(option.findall(section)) >= {"--version"}


def test_the_labels_of_the_image_have_the_name_version_and_licence_of_the_project():
    last_stage = (ROOT / "Containerfile").read_text().replace("\\\n", "").rpartition("\nFROM ")[2]
    words = shlex.split(" ".join(re.findall(r"^LABEL (.*)", last_stage, re.M)))
    labels = dict(word.split("=", 1) for word in words)

    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    expected = {"title": project["name"], "version": VERSION, "licenses": project["license"]}
    assert {key: labels.get(f"org.opencontainers.image.{key}") for key in expected} == expected


def test_the_changelog_gives_the_commit_of_each_release():
    commits = release_commits()
    if "\n## Unreleased\n" not in (ROOT / "CHANGELOG.md").read_text():
        del commits[VERSION]  # a commit cannot contain its own hash
    assert commits and [version for version, commit in commits.items() if not commit] == []


@pytest.mark.release("upgrades")
def test_each_commit_of_the_changelog_has_its_version():
    commits = {version: commit for version, commit in release_commits().items() if commit}
    assert commits

    for version, commit in commits.items():
        built = subprocess.check_output(["git", "show", f"{commit}:CMakeLists.txt"], cwd=ROOT, text=True)
        assert f"kafka VERSION {version} " in built
