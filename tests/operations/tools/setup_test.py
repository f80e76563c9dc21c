"""tools/setup on machines of other kinds: with apt-get and without, as root and not. No test changes the packages of this machine."""
import pathlib
import shutil
import stat
import subprocess
import sys
import tempfile
import unittest

import pytest

from tests import ROOT

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

SETUP = ROOT / "tools/setup"


class Setup(unittest.TestCase):
    def setUp(self):
        self.bin = pathlib.Path(tempfile.mkdtemp(prefix="igk-setup-"))
        self.addCleanup(shutil.rmtree, self.bin)
        for tool in ("sh", "awk", "sort", "dirname", "grep", "env", "cat", "uname"):
            (self.bin / tool).symlink_to(shutil.which(tool))
        self.stand_in("id", "echo 0")

    def stand_in(self, name, script):
        file = self.bin / name
        file.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        file.chmod(file.stat().st_mode | stat.S_IXUSR)

    def run_setup(self, *groups, **variables):
        run = subprocess.run([SETUP, *groups], env={"PATH": str(self.bin), **variables}, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        return run.returncode, run.stdout + run.stderr

    def only_missing(self, package):
        """A machine with apt-get where only this package is missing; returns the log of apt-get's arguments."""
        log = self.bin / "log"
        for command in ("gcc", "g++", "cmake", "python3", "javac", "mvn", "cargo"):  # they have no package
            self.stand_in(command, "")
        self.stand_in("apt-get", f'echo "$@" >> {log}')
        self.stand_in("dpkg-query", f'[ "$4" != {package} ] && echo "install ok installed"')
        return log

    def conflict(self, wanted, installed):
        """The real apt-get decides, as a simulation on a private database. Returns the log of its changes."""
        def entry(name, more):
            return f"Package: {name}\nVersion: 1\nArchitecture: all\n{more}\n\n"

        log, home, there = self.only_missing(wanted), self.bin / "apt", "Status: install ok installed"
        for folder in ("lists/partial", "apt.conf.d", "sources.list.d", "preferences.d"):
            (home / folder).mkdir(parents=True, exist_ok=True)
        (home / "status").write_text(entry(installed, there) + entry("editor", f"{there}\nDepends: {installed}"))
        (home / "Packages").write_text(entry(wanted, f"Conflicts: {installed}\nFilename: none.deb\nSize: 1"))
        folders = "".join(f'Dir::{name} "{home}";' for name in ("Etc", "State", "Cache", "Log"))
        (home / "settings").write_text(f'{folders} Dir::State::status "{home}/status";\n')

        self.stand_in("apt-get", f"""
            case " $* " in *" update "*) exit ;; *" --simulate "*) ;; *) exec >> {log} ;; esac
            APT_CONFIG={home}/settings {shutil.which("apt-get")} --simulate --with-source {home}/Packages "$@"
        """)
        return log

    def build_commands(self):
        for command in ("gcc", "g++", "cmake", "ninja", "pkg-config", "strip"):
            self.stand_in(command, "")

    def test_without_apt_a_missing_command_fails_with_the_command_for_dnf(self):
        self.build_commands()
        (self.bin / "ninja").unlink()
        code, text = self.run_setup("build")
        self.assertEqual(code, 1)
        self.assertIn("commands are missing: ninja\n", text)
        self.assertRegex(text, r"\n  sudo dnf install gcc gcc-c\+\+ libstdc\+\+-static [-\w ]* libuv-devel [-\w ]*\n$")
        self.assertNotIn("kcat", text)

    def test_without_apt_it_is_silent_when_the_commands_are_there(self):
        self.build_commands()
        self.assertEqual(self.run_setup("build"), (0, ""))

    def test_without_apt_a_missing_kcat_does_not_stop_the_server(self):
        self.build_commands()
        code, text = self.run_setup("build", "try")
        self.assertEqual((code, text.splitlines()[-1]), (0, "  sudo dnf install kcat"))

    def test_each_package_of_run_and_test_has_a_name_for_dnf(self):
        code, text = self.run_setup("--hint", "build", "try", "test")
        self.assertEqual(code, 0)
        self.assertIn(" libasan ", text)
        self.assertNotIn("Debian", text)

    def test_without_apt_other_groups_get_the_names_of_debian(self):
        code, text = self.run_setup("network")
        self.assertEqual(code, 1)
        self.assertIn("Debian 12 has in these packages: iproute2 iptables\n", text)

    def test_with_apt_there_is_no_hint(self):
        self.only_missing("nothing")
        self.assertEqual(self.run_setup("--hint", "build"), (0, ""))

    def test_run_and_test_send_macos_to_a_container_at_once(self):
        (self.bin / "uname").unlink()
        self.stand_in("uname", "echo Darwin")
        for script in ("run", "test"):
            done = subprocess.run([ROOT / script], env={"PATH": str(self.bin)}, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stdout + done.stderr, r"\A.*needs Linux.*container.*docs/INSTALL.md.*\n\Z")

    def test_a_command_that_is_there_stands_for_its_package(self):
        self.stand_in("kcat", "")
        self.assertEqual(self.run_setup("try"), (0, ""))

    def test_a_program_without_a_package_that_is_too_old_fails_before_any_installation(self):
        log = self.only_missing("libuv1-dev")
        self.stand_in("cargo", 'echo "cargo 1.99.1 (e71f9a9a9 2026-10-01)"')
        (self.bin / "g++").unlink()
        code, text = self.run_setup("build", "rust")
        self.assertEqual((code, log.exists()), (1, False))
        self.assertIn("missing or too old: cargo 1.100 g++\n", text)

        self.stand_in("cargo", 'echo "cargo 1.100.0"')
        self.assertEqual(self.run_setup("rust"), (0, ""))

    def test_an_older_python_gets_a_line_with_the_version_that_is_needed(self):
        self.only_missing("nothing")
        self.stand_in("python3", "echo Python 3.13.5")
        code, text = self.run_setup("test")
        self.assertEqual((code, text.splitlines()[0]), (1, "tools/setup: these commands are missing or too old: python3 3.14"))

    def test_compilers_that_the_environment_names_stand_for_gcc(self):
        self.only_missing("nothing")
        for command in ("gcc", "g++"):
            (self.bin / command).unlink()
        self.assertEqual(self.run_setup("build", CC="clang-22", CXX="clang++-22"), (0, ""))
        self.assertIn("too old: gcc\n", self.run_setup("test", CC="clang-22")[1])

    def test_as_root_it_installs_what_is_missing_and_nothing_else(self):
        log = self.only_missing("libuv1-dev")
        code, text = self.run_setup("build")
        self.assertEqual(code, 0)
        self.assertIn("installed with apt-get: libuv1-dev\n", text)
        update, install = log.read_text().splitlines()
        self.assertTrue(update.startswith("update "))
        self.assertTrue(install.startswith("install ") and install.endswith(" libuv1-dev"), install)

    def test_a_conflict_removes_nothing_and_is_named_with_a_remedy(self):
        log = self.conflict("libcurl4-openssl-dev", "libcurl4-gnutls-dev")
        code, text = self.run_setup("build")

        self.assertNotRegex(log.read_text(), "Remv|Inst")
        self.assertEqual(code, 1)
        self.assertIn("would remove these packages: editor libcurl4-gnutls-dev\n", text)
        self.assertIn("container", text)

    def test_any_libcurl_that_pkg_config_finds_is_enough(self):
        self.only_missing("libcurl4-openssl-dev")
        self.stand_in("pkg-config", "exit 1")
        self.assertEqual(self.run_setup("--missing", "build"), (0, "libcurl4-openssl-dev\n"))
        self.stand_in("pkg-config", '[ "$*" = "--exists libcurl" ]')
        self.assertEqual(self.run_setup("build"), (0, ""))

    def test_another_libcurl_is_enough_before_pkg_config_is_installed(self):
        self.stand_in("dpkg-query", """case $* in
            --search*) echo libcurl4-gnutls-dev: /usr/lib/pkgconfig/libcurl.pc ;;
            *pkg-config | *libcurl4-openssl-dev) exit 1 ;;
            *) echo install ok installed ;;
        esac""")
        self.assertEqual(self.run_setup("--missing", "build"), (0, "pkg-config\n"))

    def test_kcat_is_worth_no_password_and_only_the_tests_fail_without_it(self):
        self.only_missing("kcat")
        self.stand_in("id", "echo 1000")
        self.assertEqual([self.run_setup("build", group)[0] for group in ("try", "test")], [0, 1])

        self.stand_in("sudo", '[ "$1" = -n ] || echo Password:; exit 1')
        code, text = self.run_setup("build", "try")
        self.assertEqual(code, 0)
        self.assertIn("--no-remove kcat\n", text)
        self.assertNotIn("Password", text)

    def test_a_kcat_that_apt_cannot_install_does_not_stop_the_build(self):
        log = self.only_missing("kcat")
        self.stand_in("apt-get", f'case $* in *kcat*) exit 100 ;; esac; echo "$@" > {log}')
        self.assertEqual(self.run_setup("build", "try")[0], 0)

        self.stand_in("dpkg-query", 'case $4 in kcat | libuv1-dev) exit 1 ;; esac; echo install ok installed')
        self.assertEqual(self.run_setup("build", "try")[0], 0)
        self.assertRegex(log.read_text(), "^install .* libuv1-dev$")

    def test_help_installs_nothing(self):
        clone = self.bin / "clone"
        for name in ("run", "test", "tools/make_deb", "tests/__init__.py"):
            (clone / name).parent.mkdir(exist_ok=True)
            shutil.copy(ROOT / name, clone / name)
        (clone / "tests/support").symlink_to(ROOT / "tests/support")
        self.stand_in("clone/tools/setup", "exit 1")

        def output(line):
            script, *words = line.split()
            return subprocess.check_output([clone / script, *words], env={"PATH": str(self.bin)}, text=True)

        for line in ("run --help", "run -h", "run help", "run topics --help", "run --build-only --help"):
            self.assertIn("./run --build-only", output(line))
        self.assertIn("--quick", output("test --help"))
        self.assertIn("make_deb", output("tools/make_deb --help"))

        self.stand_in("python3", f'exec {sys.executable} -S "$@"')  # without pytest
        self.assertIn("--seed", output("test --all -h"))

        (clone / "build/release").mkdir(parents=True)
        self.stand_in("clone/build/release/iggy-gateway-kafka", 'echo "$@"')
        self.assertEqual(output("run topics --help"), "topics --help\n")

    def test_it_shows_progress(self):
        self.only_missing("libuv1-dev")
        self.stand_in("apt-get", "echo dlstatus:1:60.5:Retrieving; echo pmstatus:libuv1-dev:20.0:Unpacking; echo pmstatus:libuv1-dev:100.0:Installed")
        self.assertIn("downloading: 50 %\n  installing: 0 %\n  installing: 100 %\n", self.run_setup("build")[1])

    def test_it_waits_for_another_update_of_the_package_lists(self):
        log = self.only_missing("libuv1-dev")
        locked = self.bin / "locked"
        locked.touch()
        self.stand_in("sleep", f"rm {locked}")
        self.stand_in("rm", f"{shutil.which('rm')} $1")
        self.stand_in("apt-get", f'echo "$1" >> {log}; [ $1 != update ] || [ ! -e {locked} ] || {{ echo "E: Could not get lock /x" >&2; exit 100; }}')
        self.assertEqual(self.run_setup("build")[0], 0)
        self.assertEqual(log.read_text(), "update\nupdate\ninstall\n")

    def test_others_install_with_sudo(self):
        self.only_missing("libuv1-dev")
        self.stand_in("id", "echo 1000")
        self.stand_in("true", "")
        self.stand_in("sudo", f'echo "$1" >> {self.bin}/sudo-log; exec "$@"')
        self.assertEqual(self.run_setup("build")[0], 0)
        self.assertEqual((self.bin / "sudo-log").read_text(), "true\napt-get\nenv\n")

    def test_without_root_rights_it_ends_with_the_command_to_run(self):
        log = self.only_missing("libuv1-dev")
        self.stand_in("id", "echo 1000")
        for sudo in (None, "exit 1"):
            if sudo:
                self.stand_in("sudo", sudo)
            code, text = self.run_setup("build")
            self.assertEqual(code, 1)
            self.assertEqual(text.splitlines()[-1], "  apt-get update && apt-get install -y --no-install-recommends --no-remove libuv1-dev")
        self.assertFalse(log.exists())

    def test_it_is_silent_when_all_is_there(self):
        log = self.only_missing("nothing")
        self.assertEqual(self.run_setup("build", "test", "librdkafka", "java", "rust", "fuzz"), (0, ""))
        self.assertFalse(log.exists())

    def test_a_failed_installation_fails(self):
        self.only_missing("libuv1-dev")
        self.stand_in("apt-get", "echo E: no such package >&2; exit 100")
        code, text = self.run_setup("build")
        self.assertEqual(code, 1)
        self.assertIn("E: no such package", text)
        self.assertTrue(text.splitlines()[-1].startswith("tools/setup: apt-get could not install the packages"), text)


if __name__ == "__main__":
    unittest.main()
