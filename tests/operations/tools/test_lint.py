"""tools/check_lint with the real linters: each passes a clean file, and finds a fault that is planted."""

import os
import re
import shutil
import subprocess

import pytest

from tests import ROOT

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

CHECK = ROOT / "tools/check_lint"
CRATE = {"tests/crate/Cargo.toml": '[package]\nname = "planted"\nversion = "0.1.0"\nedition = "2024"\n'}
WORKFLOW = "on: push\njobs:\n  x:\n    runs-on: ubuntu-24.04\n    steps:\n      - run: ls "

# path: (a clean text, a faulty one, the rule that it breaks)
LINTED = {
    "src/x_test.c": ("int x(void) { return 0; }\n", "int x(void) { int *p = 0; return *p; }\n", "NullDereference"),
    "src/x.h": ("#define TWICE(a) (2 * (a))\n", "#define TWICE(a) 2 * a\n", "bugprone-macro-parentheses"),
    "src/x.cc": ("bool x(int a) { return a < 1; }\n", "bool x(int a) { return a < a; }\n", "misc-redundant"),
    "tests/x.py": ("print(1)\n", "import os\n", "F401"),
    "tests/script": ('#!/bin/sh\nls "$1"\n', "#!/bin/sh\nls $1\n", "SC2086"),
    ".github/workflows/x.yaml": (WORKFLOW + ".\n", WORKFLOW + "${{ matrix.missing }}\n", "[expression]"),
    "tests/x.mjs": ("console.log(1);\n", "console.log(missing);\n", "no-undef"),
    "tests/crate/src/main.rs": ("fn main() {}\n", "fn main() { return; }\n", "needless_return"),
}
TYPED = {
    "tools/script": ("#!/usr/bin/env python3\nx: int = 1\n", '#!/usr/bin/env python3\nx: int = ""\n', "[assignment]"),
    "bench/x.py": ("def x() -> None:\n    pass\n", "def x():\n    pass\n", "[no-untyped-def]"),
    "src/x.js": ("Math.abs(1);\n", 'Math.abs("1");\n', "TS2345"),
}
CLEAN = {path: row[0] for path, row in (LINTED | TYPED).items()}
FAULTY = {path: row[1] for path, row in (LINTED | TYPED).items()}


@pytest.fixture
def lint(tmp_path):
    def check(files, *arguments, exempt=(), **variables):
        for path, text in (files | CRATE | {"tools/lint/exempt.txt": "\n".join(exempt)}).items():
            (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / path).write_text(text)

        done = subprocess.run([CHECK, "--root", tmp_path, *arguments], cwd=tmp_path, env=os.environ | variables,
                              stdout=subprocess.PIPE, text=True)
        return done.returncode, done.stdout

    return check


def test_clean_files_pass(lint):
    assert lint(CLEAN) == (0, "")


@pytest.mark.parametrize("path", FAULTY)
def test_a_fault_is_found_in(lint, path):
    status, text = lint({path: FAULTY[path]})
    assert status == 1 and os.path.basename(path) in text and (LINTED | TYPED)[path][2] in text


def before_clang_tidy(folder, command):
    """A PATH whose clang-tidy first runs this shell command."""
    subprocess.run([CHECK.with_name("setup"), "lint-c"], check=True)
    spy = folder / "build/clang-tidy-22"
    spy.parent.mkdir()
    spy.write_text(f'#!/bin/sh\n{command}\nexec {shutil.which(spy.name)} "$@"\n')
    spy.chmod(0o755)
    return f"{spy.parent}:{os.environ['PATH']}"


def test_a_c_file_that_has_passed_is_not_checked_again(lint, tmp_path):
    path = before_clang_tidy(tmp_path, 'echo "$@" >> runs')
    for _ in range(2):
        assert lint({"src/x.h": CLEAN["src/x.h"]}, PATH=path) == (0, "")
    assert (tmp_path / "runs").read_text().count("src/x.h") == 1


def test_a_pass_is_not_recorded_if_a_header_is_edited_meanwhile(lint, tmp_path):
    path = before_clang_tidy(tmp_path, '[ ! -e fixed ] || mv fixed src/n.h')
    files = {"src/n.h": "#define N 0\n", "src/x.c": '#include "n.h"\nint x(int a) { return a / N; }\n'}

    assert lint(files | {"fixed": "#define N 1\n"}, "src/x.c", PATH=path) == (0, "")
    assert "by zero" in lint(files, "src/x.c", PATH=path)[1]


@pytest.mark.parametrize("path, old, new", [("src/n.h", "1", "0"), ("src/x.c", "NOLINT", "a note")])
def test_a_c_file_is_checked_again_after_a_change_of_a_header_or_a_comment(lint, path, old, new):
    files = {"src/n.h": "#define N 1\n",
             "src/x.c": '#include "n.h"\n#define TWICE(a) 2 * a /* NOLINT */\nint x(int a) { return a / N; }\n'}
    assert lint(files) == (0, "")

    files[path] = files[path].replace(old, new)
    for _ in range(2):
        status, text = lint(files)
        assert status == 1 and "src/x.c" in text


def commit_all(folder):
    """Returns the line for .ci/passed."""
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for words in (["init"], ["add", "."], ["commit", "-m", "first"]):
        subprocess.run([*git, *words], check=True)
    return "all " + subprocess.check_output([*git, "rev-parse", "HEAD"], text=True)


def test_only_the_path_analyser_leaves_out_files_that_have_not_changed(lint, tmp_path):
    def blamed(files, *arguments):
        return sorted(set(re.findall(r"src/(\w+\.[ch]):\d+:\d+: error", lint(files, *arguments)[1])))

    old = {"src/old.c": FAULTY["src/x_test.c"], "src/old.h": FAULTY["src/x.h"]}
    assert blamed(old) == ["old.c", "old.h"]  # without a history, all files count as changed

    new = {"src/new.c": FAULTY["src/x_test.c"], ".ci/passed": commit_all(tmp_path)}
    assert blamed(new) == ["new.c", "old.h"]
    assert blamed({}, "src/old.c") == ["old.c"]
    assert blamed({}, "--analyse-all") == blamed({".clang-tidy": ""}) == ["new.c", "old.c", "old.h"]


def test_cppcheck_notices_a_changed_header_and_repeats_its_finding(tmp_path):
    (tmp_path / "src").mkdir()
    (tmp_path / "src/x.c").write_text('#include "n.h"\nint x(int a) { return a / N; }\n')

    for divisor, status in [(1, 0), (0, 1), (0, 1), (1, 0)]:
        (tmp_path / "src/n.h").write_text(f"#define N {divisor}\n")
        assert subprocess.run([CHECK.with_name("check_cppcheck"), tmp_path]).returncode == status


def test_cppcheck_leaves_out_unchanged_files_unless_it_analyses_all(tmp_path):
    def blamed(*options):
        done = subprocess.run([CHECK.with_name("check_cppcheck"), *options, tmp_path], capture_output=True, text=True)
        names = sorted(set(re.findall(r"src/(\w+)\.cc?:", done.stderr)))
        assert done.returncode == bool(names)
        return names

    for folder in ("src", ".ci"):
        (tmp_path / folder).mkdir()
    for name in ("a.c", "b.c", "c.cc", "d.c"):
        (tmp_path / "src" / name).write_text("int x(int a) { return a / 0; }\n")
    (tmp_path / ".ci/passed").write_text(commit_all(tmp_path))
    assert blamed() == []

    (tmp_path / "src/a.c").write_text("int y(int a) { return a / 0; }\n")
    (tmp_path / "src/b.h").touch()
    (tmp_path / "src/c.h").touch()
    assert blamed() == ["a", "b", "c"]
    assert blamed("--analyse-all") == ["a", "b", "c", "d"]


def test_tests_get_no_type_checker(lint):
    assert lint({f"tests/{path}": FAULTY[path] for path in TYPED}) == (0, "")


def test_exempt_files_pass_and_install_no_tool(lint, tmp_path):
    assert lint(FAULTY, exempt=FAULTY, PEERS_HOME=str(tmp_path / "peers")) == (0, "")
    assert not (tmp_path / "peers").exists()


def test_an_exempt_file_stays_exempt_beside_a_new_one_that_uses_it(lint):
    old = {"bench/x.py": FAULTY["bench/x.py"], "src/x.h": FAULTY["src/x.h"],
           "tests/crate/src/old.rs": "pub fn old() { return; }\n"}
    new = {"bench/new.py": "import x\n\nx.x()\n", "src/new.c": '#include "x.h"\n',
           "tests/crate/src/main.rs": "mod old;\nfn main() { old::old(); }\n"}
    assert lint(old | new, exempt=old) == (0, "")


def test_only_the_named_files_are_checked(lint):
    status, text = lint(FAULTY, "tests/script")
    assert status == 1 and {line.split(":")[0] for line in text.splitlines()} == {"tests/script"}
    assert lint(FAULTY, "tests/missing.py")[0] == 2
