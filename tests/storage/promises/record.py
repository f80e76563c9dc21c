"""tests/python record.py folder|backup|release NAME PROGRAM: keeps what PROGRAM stores, or accepts and serves (README.md).

tests/python record.py restorable NAME PROGRAM: keeps the backup that PROGRAM makes of the sample NAME.

tests/python record.py containers NAME PROGRAM: the same for compose.yaml and the chart of the checkout that has built PROGRAM.
"""

import json
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.operations.packages.test_chart import FORMS
from tests.storage.promises import containers, folder, surface
from tests.storage.promises.test_promises import unpacked
from tests.support.authority import Authority
from tests.support.network import Network


def without_owner(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def keep_sample(name, program, scratch, token):
    with tarfile.open(folder.SAMPLES / f"{name}.tar.xz", "w:xz") as archive:
        for end in folder.ENDS:
            archive.add(scratch / end, end, filter=without_owner)

    with folder.server_on(scratch / "stopped", program) as server:
        sample = {"token": token, "seen": folder.observe(server, token)}
    (folder.SAMPLES / f"{name}.json").write_text(json.dumps(sample, indent=1, sort_keys=True) + "\n")


def record_folder(name, program, scratch):
    keep_sample(name, program, scratch, folder.store(scratch, program))


def record_backup(name, program, scratch):
    token = folder.store(scratch, program)
    keep_sample(name, program, folder.back_up(scratch, program), token)


def record_restorable(name, program, scratch):
    copies = folder.back_up(unpacked(name, scratch), program)
    with tarfile.open(folder.BACKUPS / f"{name}.tar.xz", "w:xz") as archive:
        archive.add(copies / "killed", "backup", filter=without_owner)


def record_release(name, program, scratch):
    accepted = surface.Settings(program, scratch).accepted()
    served = surface.folded(surface.facts(program, scratch))
    (surface.RELEASES / f"{name}.json").write_text(json.dumps(accepted, indent=1) + "\n")
    (surface.RELEASES / f"{name}.served").write_text("\n".join(served) + "\n")


def record_containers(name, program, scratch):
    def keep(suffix, cases):
        (surface.RELEASES / f"{name}.{suffix}").write_text("[" + ",\n".join(map(json.dumps, cases)) + "]\n")

    checkout = Path(program).parents[2]
    with Network() as network:
        keep("compose", containers.Containers(checkout, program, network, Authority(scratch, "root")).record(name))
    if (checkout / containers.CHART).exists():
        keep("chart", containers.record_chart(checkout, FORMS.values()))


if __name__ == "__main__":
    kinds = {"folder": record_folder, "backup": record_backup, "restorable": record_restorable}
    kinds |= {"release": record_release, "containers": record_containers}
    if len(sys.argv) != 4 or sys.argv[1] not in kinds:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        kinds[sys.argv[1]](sys.argv[2], str(Path(sys.argv[3]).resolve()), Path(temporary))
