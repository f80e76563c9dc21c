"""tools/build: what a person sees of a build. cmake and ninja are stand-ins."""
import contextlib
import os
import pathlib
import pty
import shutil
import subprocess
import tempfile
import unittest

import pytest

from tests import ROOT

pytestmark = pytest.mark.build(None)

BUILD = ROOT / "tools/build"
STEPS = "echo '[1/2] Building C object a.c.o'; echo '[2/2] Linking C executable a'"


class Build(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="igk-build-"))
        self.addCleanup(shutil.rmtree, self.root)
        (self.root / "tools").mkdir()
        shutil.copy(BUILD, self.root / "tools")
        self.stand_in("cmake", "touch build/release/build.ninja")
        self.stand_in("tools/setup", 'echo setup "$@" >&2')

    def stand_in(self, name, script):
        (self.root / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (self.root / name).chmod(0o755)

    def build(self, stderr=subprocess.PIPE):
        path = f"{self.root}:{os.environ['PATH']}"
        done = subprocess.run([self.root / "tools/build", "release", "a"], env={"PATH": path}, stdout=subprocess.PIPE, stderr=stderr, text=True,
                              check=False)
        return done.returncode, done.stdout, done.stderr

    def test_the_first_build_says_so_and_one_without_work_says_nothing(self):
        self.stand_in("ninja", "echo 'ninja: no work to do.'")
        self.assertEqual(self.build(), (0, "", "building build/release for the first time\n"))
        self.assertEqual(self.build(), (0, "", ""))

    def test_a_folder_of_cmake_3_is_configured_afresh(self):
        self.stand_in("ninja", "")
        self.build()
        self.stand_in("cmake", 'echo "$@" > arguments')
        for major, expected in ((4, False), (3, True)):
            (self.root / "build/release/CMakeCache.txt").write_text(f"CMAKE_CACHE_MAJOR_VERSION:INTERNAL={major}\n")
            self.build()
            self.assertEqual((self.root / "arguments").exists(), expected)
        self.assertEqual((self.root / "arguments").read_text(), "--fresh --preset release\n")

    def test_a_failed_configuration_of_an_old_folder_is_repeated(self):
        self.stand_in("ninja", "")
        self.build()
        cache = "build/release/CMakeCache.txt"
        (self.root / cache).write_text("CMAKE_CACHE_MAJOR_VERSION:INTERNAL=3\n")

        self.stand_in("cmake", f"echo CMAKE_CACHE_MAJOR_VERSION:INTERNAL=4 > {cache}; exit 1")
        self.assertEqual([self.build()[0], self.build()[0]], [1, 1])

    def test_a_terminal_shows_each_step_in_the_same_line(self):
        self.stand_in("ninja", STEPS)
        screen, terminal = pty.openpty()
        self.assertEqual(self.build(stderr=terminal)[0], 0)
        os.close(terminal)
        text = b""
        with contextlib.suppress(OSError):  # raised after the last byte, because the terminal is closed
            while True:
                text += os.read(screen, 4096)
        os.close(screen)
        self.assertEqual(text.decode().partition("\n")[2],
                         "\r\033[Kbuilding build/release: 1/2\r\033[Kbuilding build/release: 2/2\r\033[K")

    def test_without_a_terminal_a_line_follows_every_50_steps(self):
        self.stand_in("ninja", "for i in $(seq 120); do echo \"[$i/120] Building C object $i.c.o\"; done")
        self.assertEqual(self.build()[2].splitlines()[1:], ["building build/release: 50/120", "building build/release: 100/120"])

    def test_a_failed_build_prints_the_errors_and_where_the_rest_is(self):
        self.stand_in("ninja", f"{STEPS}; echo 'a.c:1: error: wrong'; exit 1")
        self.assertEqual(self.build(), (1, "", "building build/release for the first time\na.c:1: error: wrong\n"
                                               "building build/release failed; the whole output is in build/release/build.log\n"))

    def test_a_failed_configuration_prints_the_errors(self):
        self.stand_in("cmake", "echo 'CMake Error: wrong' >&2; exit 1")
        self.assertIn("CMake Error: wrong\n", self.build()[2])

    def test_a_failed_configuration_ends_with_the_hint_for_packages(self):
        self.stand_in("cmake", "exit 1")
        self.assertEqual(self.build()[2].splitlines()[-1], "setup --hint build")

    def test_warnings_are_printed_and_do_not_fail_the_build(self):
        self.stand_in("cmake", "echo '-- Found'; echo 'CMake Warning at x:'; echo '  no import'; echo; echo '-- Done'")
        self.stand_in("ninja", f"{STEPS}; echo 'a.c:1:2: warning: odd'")
        self.assertEqual(self.build(), (0, "", "building build/release for the first time\n"
                                               "CMake Warning at x:\n  no import\n\na.c:1:2: warning: odd\n"))


if __name__ == "__main__":
    unittest.main()
