"""Every check of tools/ passes a clean tree and fails, with the right words, on each violation planted in it.

A check that cannot fail is worth nothing, and nobody would notice.
"""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import pytest

from tests import ROOT
from tests.support.peers import need_packages

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

TOOLS = ROOT / "tools"

CLEAN = {
    "src/LAYERS": "base   -      *\nnet    base   op.h\nwire   base   codec.h\n",
    "src/base/base.h": "#ifndef BASE_BASE_H\n#define BASE_BASE_H\n#include <stdint.h>\nint32_t base_one(void);\n#endif\n",
    "src/base/base.c": '#include "base/base.h"\n\nint32_t base_one(void) {\n    return 1;\n}\n',
    "src/net/op.h": '#ifndef NET_OP_H\n#define NET_OP_H\n#include "base/base.h"\n#endif\n',
    "src/net/op.c": '/* Rule A-1. The word malloc() in a comment is fine, and "strcpy(" in a text. */\n#include "net/op.h"\n#include <uv.h>\n',
    "src/net/heap.h": '#include "base/base.h"\n',
    "tests/x_test.py": "# rule D1-7\n",
    "docs/internals/BEHAVIOUR.md": "| A-1 | the first rule |\n\n- **D1-7** the second\n",
    "docs/internals/ARCHITECTURE.md": "## Folders\n```\nsrc\n```\n## Layers\n```\nnet   wire\nbase\n```\nText.\n",
    ".clang-format": (TOOLS.parent / ".clang-format").read_text(encoding="utf-8"),
}
LONG_BODY = "    x++;\n" * 60


class Checks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        need_packages("format")  # otherwise check_format installs it, and is not silent

    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="igk-checks-"))
        self.addCleanup(shutil.rmtree, self.root)
        for path, text in CLEAN.items():
            self.plant(path, text)

    def plant(self, path, text):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")

    def outcome(self, check):
        run = subprocess.run([TOOLS / check, self.root], capture_output=True, text=True, check=False)
        return run.returncode, run.stdout + run.stderr

    def passes(self, check):
        self.assertEqual(self.outcome(check), (0, ""))

    def fails(self, check, *words):
        code, text = self.outcome(check)
        self.assertNotEqual(code, 0, f"{check} let it pass")
        for word in words:
            self.assertIn(word, text)

    def test_every_check_passes_the_clean_tree(self):
        for check in ("layers", "names", "size", "words", "headers", "format", "rules"):
            with self.subTest(check):
                self.passes("check_" + check)

    def test_layers_refuses_an_upward_include(self):
        self.plant("src/base/up.c", '#include "net/op.h"\n')
        self.fails("check_layers", "src/base/up.c:1: base may not include net")

    def test_layers_refuses_a_private_header(self):
        self.plant("src/LAYERS", CLEAN["src/LAYERS"].replace("wire   base ", "wire   base net "))
        self.plant("src/wire/x.c", '#include "net/op.h"\n#include "net/heap.h"\n')
        self.fails("check_layers", "src/wire/x.c:2: net/heap.h is private to net")

    def test_layers_refuses_a_bare_name_and_an_unlisted_folder(self):
        self.plant("src/net/x.c", '#include "op.h"\n')
        self.plant("src/extra/x.c", "int x;\n")
        self.fails("check_layers", 'src/net/x.c:1: "op.h": write it as', "src/extra/x.c:1: its folder is not in LAYERS")

    def test_layers_refuses_other_spellings_of_an_include(self):
        self.plant("src/wire/x.c", '#include <net/op.h>\n#include "base/../net/op.h"\n')
        self.fails("check_layers", "src/wire/x.c:1: <net/op.h>: write it as", 'src/wire/x.c:2: "base/../net/op.h": write it as')

    def test_layers_refuses_a_cycle_through_three_folders(self):
        self.plant("src/LAYERS", "base   wire   *\nnet    base   op.h\nwire   net    codec.h\n")
        self.fails("check_layers", "src/LAYERS: these folders form a cycle", "base", "net", "wire")

    def test_layers_refuses_a_cycle_through_a_folder_that_may_include_all(self):
        self.plant("src/LAYERS", "base   net   *\nnet    *     op.h\n")
        self.fails("check_layers", "src/LAYERS: these folders form a cycle")

    def test_layers_refuses_a_declaration_of_a_function_of_another_folder(self):
        self.plant("src/net/x.c", "int *net_two(int x,\n             int y) {\n    return 0;\n}\n")
        self.plant("src/base/up.h", "MUST_USE int *net_two(int x,\n                      int y); /* { */\n")
        self.fails("check_layers", "src/base/up.h:1: net_two is defined in net")

    def test_layers_lets_only_tests_include_a_folder_named_testing(self):
        self.plant("src/LAYERS", CLEAN["src/LAYERS"] + "net/testing   net   *\n")
        self.plant("src/net/x_test.c", '#include "net/testing/rig_test.h"\n')
        self.passes("check_layers")

        self.plant("src/net/x.c", '#include "net/testing/rig_test.h"\n')
        self.fails("check_layers", "src/net/x.c:1: net may not include net/testing")

    def test_layers_refuses_a_subfolder_without_a_row(self):
        self.plant("src/net/deep/x.c", "int x;\n")
        self.plant("src/wire/page/parts/x.js", "")
        self.fails("check_layers", "src/net/deep has no row", "src/wire/page has no row", "src/wire/page/parts has no row")

        self.plant("src/LAYERS", CLEAN["src/LAYERS"] + "net/deep   -   -\nwire/page   -   -\nwire/page/parts   -   -\n")
        self.passes("check_layers")

    def test_layers_refuses_a_folder_and_its_subfolder_that_include_each_other(self):
        self.plant("src/net/deep/x.h", '#include "net/heap.h"\n')
        self.plant("src/net/x.c", '#include "net/deep/x.h"\n')
        rows = CLEAN["src/LAYERS"] + "net/deep   net   x.h\n"
        self.plant("src/LAYERS", rows)
        self.fails("check_layers", "src/net/x.c:1: net may not include net/deep")

        self.plant("src/LAYERS", rows.replace("net    base ", "net    base net/deep "))
        self.fails("check_layers", "these folders form a cycle", "net/deep")

    def test_layers_lets_only_tests_include_a_folder_that_is_listed_for_tests(self):
        self.plant("src/net/deep/x_test.c", '#include "net/heap.h"\n')
        rows = CLEAN["src/LAYERS"].replace("net    base ", "net    base net/deep ")
        self.plant("src/LAYERS", rows + "net/deep   base   -\n")
        self.fails("check_layers", "src/net/deep/x_test.c:1: net/deep may not include net")

        self.plant("src/LAYERS", rows + "net/deep   base tests:net   -\n")
        self.passes("check_layers")

        self.plant("src/net/deep/x.c", '#include "net/op.h"\n')
        self.fails("check_layers", "src/net/deep/x.c:1: net/deep may not include net")

    def test_layers_takes_the_row_of_a_main_file_only_for_that_file(self):
        self.plant("src/net/main.c", '#include "net/deep/x.h"\n#include "net/heap.h"\n')
        self.plant("src/net/deep/x.h", '#include "net/op.h"\n')
        self.plant("src/LAYERS", CLEAN["src/LAYERS"] + "net/deep   net   x.h\nnet/main.c   net net/deep   -\n")
        self.passes("check_layers")

        self.plant("src/net/x.c", '#include "net/deep/x.h"\n')
        self.fails("check_layers", "src/net/x.c:1: net may not include net/deep")

    def test_layers_refuses_libuv_outside_net(self):
        self.plant("src/wire/x.c", "#include <uv.h>\n")
        self.fails("check_layers", "src/wire/x.c:1: libuv")

    def test_layers_refuses_a_picture_that_differs_from_the_rows(self) -> None:
        page = "docs/internals/ARCHITECTURE.md"
        for picture, fault in (
            ("net\nbase", "lacks wire"),
            ("net wire import\nbase", "has import, which is no top folder"),
            ("net\nwire base", "must have wire above base"),
            ("net\nbase\nwire", "must have wire above base"),
        ):
            self.plant(page, f"## Layers\n```\n{picture}\n```\n")
            self.fails("check_layers", f"{page}: the picture {fault}")

    def test_layers_counts_a_subfolder_for_its_top_folder_in_the_picture(self) -> None:
        self.plant("src/LAYERS", CLEAN["src/LAYERS"] + "net/deep   wire   -\n")
        self.fails("check_layers", "the picture must have net above wire")

    def test_names_refuses_a_second_definition_and_prints_both_places(self):
        self.plant("src/net/x.c", "struct pair {\n    int a;\n};\nconst int limit = 1;\n\nint one(int x) {\n    return x;\n}\n")
        self.plant("src/wire/y.c", "enum pair { A };\nconst int limit = 2;\n\nstatic struct pair {\n    int b;\n} p;\n\nint one(int x,\n        int y) {\n    return x;\n}\n")
        self.fails("check_names", "src/net/x.c:1: pair is also defined in src/wire/y.c:1, src/wire/y.c:4",
                   "src/net/x.c:4: limit is also defined in src/wire/y.c:2", "src/net/x.c:6: one is also defined in src/wire/y.c:8")

    def test_names_lets_files_have_static_functions_of_one_name_and_tests_have_any(self):
        text = "struct pair;\nint one(int x);\nextern int limit;\n\nstatic int two(int x) {\n    struct pair *p = 0;\n    return p ? x : 0;\n}\n"
        self.plant("src/net/x.c", text)
        self.plant("src/wire/y.c", text)
        self.plant("src/net/a_test.c", "struct box {\n    int a;\n};\n")
        self.plant("src/net/b_test.c", "struct box {\n    int a;\n};\n")
        self.passes("check_names")

    def test_size_refuses_a_long_function_also_with_a_signature_of_two_lines(self):
        self.plant("src/net/x.c", "int long_one(int x,\n             int y) {\n" + LONG_BODY + "    return x + y;\n}\n")
        self.fails("check_size", "src/net/x.c:1: 64 lines, 60 allowed: int long_one")

    def test_size_lets_a_reason_excuse_it_and_a_test_be_long(self):
        self.plant("src/net/x.c", "/* long: one table */\nint long_one(int x) {\n" + LONG_BODY + "    return x;\n}\n")
        self.plant("src/net/y_test.c", "int long_one(int x) {\n" + LONG_BODY + "    return x;\n}\n")
        self.passes("check_size")

    def test_size_does_not_carry_an_excuse_over(self):
        self.plant("src/net/x.c", "/* long: one table */\n\nint a(int x) {\n    return x;\n}\n\nint b(int x) {\n" + LONG_BODY + "    return x;\n}\n")
        self.fails("check_size", "src/net/x.c:7")

    def test_size_refuses_a_long_file(self):
        self.plant("src/net/x.h", "/* */\n" * 801)
        self.fails("check_size", "src/net/x.h:801")

    def test_size_lets_the_file_of_a_test_be_long(self):
        for path in ("src/net/x_test.c", "src/net/x_test.h", "src/testing/x.c"):
            self.plant(path, "/* */\n" * 801)
        self.passes("check_size")

    def test_words_refuses_each_banned_call(self):
        for call in ("strcpy", "strcat", "sprintf", "vsprintf", "atoi", "atol", "rand", "time", "gettimeofday", "malloc", "calloc", "realloc", "free", "strdup"):
            with self.subTest(call):
                self.plant("src/net/x.c", f"int x(void) {{\n    {call}(0);\n}}\n")
                self.fails("check_words", f"src/net/x.c:2: {call}(): use ")

    def test_words_lets_base_allocate_and_members_have_any_name(self):
        self.plant("src/base/mem.c", "void *mem_take(int n) {\n    return malloc(n);\n}\n")
        self.plant("src/net/x.c", "void x(struct a *a) {\n    a->free(a);\n    pool.time(a);\n    mem_free(a);\n}\n")
        self.passes("check_words")

    def test_words_refuses_leftovers(self):
        self.plant("docs/X.md", "a TO" "DO here\n")
        self.fails("check_words", "docs/X.md:1: unfinished")

    def test_words_refuses_the_marks_of_a_merge_conflict(self):
        self.plant("docs/X.md", f"{'<' * 7} HEAD\none\n=======\ntwo\n{'>' * 7} 6686adf (a subject)\n")
        self.fails("check_words", "docs/X.md:1: unresolved merge conflict", "docs/X.md:5: unresolved merge conflict")

    def test_headers_refuses_one_that_needs_another(self):
        self.plant("src/net/x.h", "uint8_t x(void);\n")
        self.fails("check_headers", "uint8_t")

    def test_format_refuses_another_layout(self):
        self.plant("src/net/x.c", "int x( void ){return 1;}\n")
        self.fails("check_format", "src/net/x.c")

    def test_rules_refuses_an_unknown_rule_in_sources_and_tests(self):
        self.plant("src/net/x.c", "/* D1-8, KIP-74, UTF-8, CRC-32 */\n")
        self.plant("tests/y.py", "# B-" "99\n")
        self.fails("check_rules", "src/net/x.c:1: D1-8", "tests/y.py:1: B-" "99")
        self.assertNotIn("KIP", self.outcome("check_rules")[1])
        self.assertNotIn("-32", self.outcome("check_rules")[1])

    def test_rules_refuses_a_rule_number_in_the_manual(self) -> None:
        self.plant("docs/internals/X.md", "As D1-7 says.\n")

        for page in ("README.md", "docs/X.md", "docs/reference/X.md"):
            self.plant(page, "# X\nAs D1-7 says.\n")
            self.fails("check_rules", f"{page}:2: keep the rule number D1-7 out of the manual")

            self.plant(page, "KIP-848, UTF-8, SCRAM-SHA-256 and P-256\n")
            self.passes("check_rules")

    def test_rules_refuses_references_that_lead_nowhere(self):
        for reference in ("Spec " "A." "1", "spec " "B", "X-" "5", "D." "2"):
            for path in ("src/net/x.h", "docs/X.md"):
                with self.subTest(reference):
                    self.plant(path, f"/* ({reference}) */\n")
                    self.fails("check_rules", f"{path}:1: ", reference)
                    self.plant(path, "/* P-256, X.509, [A-Z0-9], RFC 3720, appendix B.4 */\n")
        self.passes("check_rules")

    def test_rules_refuses_a_number_that_is_defined_twice(self):
        page = "docs/internals/BEHAVIOUR.md"
        for rule in ("- **A-1** again", "- **A-2, A-1** again", "| A-1 | again |"):
            with self.subTest(rule):
                self.plant(page, f"{CLEAN[page]}{rule}\n")
                self.fails("check_rules", "BEHAVIOUR.md:4: A-1 is already defined in line 1")
        self.plant(page, f"{CLEAN[page]}- **A-2** as A-1\n")
        self.passes("check_rules")

    def test_rules_refuses_a_limit_whose_constant_does_not_exist(self):
        self.plant("docs/internals/LIMITS.md", "| threads | 64 | `THREADS_MAX` |\n")
        self.plant("src/net/x.c", "#define LOGIN_THREADS_MAX 64\n")
        self.fails("check_rules", "LIMITS.md:1: src/ has no THREADS_MAX")
        self.plant("src/net/x.c", "#define THREADS_MAX 64\n")
        self.passes("check_rules")

    def test_compatibility_refuses_a_row_that_is_not_documented_as_it_is_served(self):
        api = 'API(75, describe_all, 0, 17, 0, x, x, x, "Yes.", NULL)\n'
        config = '#define NONE "No effect."\nCONFIG("a.b", INT, "1", 0, 9, NULL, NULL, x, NULL, "A " "size.", NONE)\n'
        sources = {"src/kafka/api.def": api, "src/kafka/configs/configs.def": config}
        self.plant(
            "docs/COMPATIBILITY.md",
            "<!-- apis -->\n\n| key | API | versions | embedded log | Iggy backend |\n| --- | --- | --- | --- | --- |\n"
            "| 75 | DescribeAll | 0–17 | Yes. | The same. |\n\n<!-- end -->\n"
            "<!-- settings -->\n\n| setting | embedded log | Iggy backend |\n| --- | --- | --- |\n"
            "| `a.b` | A size. | No effect. |\n\n<!-- end -->\n",
        )
        for path, text in sources.items():
            self.plant(path, text)
        for path, text in sources.items():
            self.passes("check_compatibility")
            self.plant(path, text.replace("17", "18").replace("size", "time"))
            self.fails("check_compatibility", "the tables are not current")
            self.plant(path, text)


if __name__ == "__main__":
    unittest.main()
