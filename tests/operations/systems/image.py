"""Builds Containerfile with buildah.

No registry is asked: a new Debian 12 stands for debian:bookworm-slim, and this machine's micromamba for its image."""

import subprocess

from tests import ROOT
from tests.operations.packages.clean_root import CACHE, debian_12
from tests.support.peers import need_packages

# The layers stay in the cache, so that only a change of the sources compiles them again.
BUILD = """
    buildah() { command buildah --root "$1/layers" --runroot "$1/run" "${@:2}"; }
    base=docker.io/library/debian:bookworm-slim
    authorities=/usr/local/share/ca-certificates # of this machine's mirrors

    if ! buildah "$1" inspect --type image $base &> /dev/null; then
        container=$(buildah "$1" from scratch)
        tar -C "$2" --exclude './var/lib/apt/lists/*' --exclude './usr/share/doc/*' --exclude './usr/share/locale/*' -cf "$3.base" .
        buildah "$1" add -q "$container" "$3.base" /
        [ ! -d $authorities ] || buildah "$1" copy -q "$container" $authorities $authorities
        buildah "$1" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
        buildah "$1" commit -q --rm "$container" $base
        rm "$3.base"
    fi

    micromamba=docker.io/mambaorg/micromamba:2
    if ! buildah "$1" inspect --type image $micromamba &> /dev/null; then
        container=$(buildah "$1" from scratch)
        buildah "$1" copy -q "$container" "$(realpath "$(command -v micromamba)")" /bin/micromamba
        buildah "$1" commit -q --rm "$container" $micromamba
    fi

    buildah "$1" build --layers --format docker --isolation chroot --pull-never -t iggy-gateway-kafka -f Containerfile .
    buildah "$1" push -q iggy-gateway-kafka "docker-archive:$3:iggy-gateway-kafka:latest"
"""


def build_image(archive):
    """Writes the file for `docker load`. The mounts and processes of buildah end with their namespaces."""
    need_packages("guest")
    contained = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    subprocess.run([*contained, "bash", "-euc", BUILD, "build", CACHE / "images", debian_12(), archive], cwd=ROOT, check=True)
    return archive
