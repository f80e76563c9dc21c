"""Kubernetes' API server, its controllers and etcd. Start them in a network namespace: their ports are fixed.

There is no scheduler and no kubelet, so pods are admitted and created, but never run.
"""

import json
import os
import subprocess
from contextlib import ExitStack, contextmanager

from tests import ROOT
from tests.support.authority import Authority
from tests.support.peers import HOME, need
from tests.support.wait import wait_until

TOKEN = "token-of-this-test"


class ControlPlane:
    def __init__(self, folder):
        self.folder = folder
        self.variables = {
            "PATH": f"{HOME}/kubernetes/bin:{HOME}/helm/bin:{os.environ['PATH']}",
            "HOME": str(folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
        }

    def run(self, script, check=True):
        """Runs a shell script with kubectl and helm, in a directory that has the checkout's contrib/."""
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=self.folder, env=self.variables,
                              capture_output=True, text=True, timeout=300, check=False)
        assert not check or done.returncode == 0, script + done.stdout + done.stderr
        return done

    def get(self, kind):
        return {item["metadata"]["name"]: item for item in json.loads(self.run(f"kubectl get {kind} -o json").stdout)["items"]}

    def use_new_namespace(self, name):
        """Its pods must meet the strictest standard of Pod Security."""
        self.run(f"""kubectl create namespace {name}
            kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted
            kubectl config set-context --current --namespace {name}""")
        wait_until(lambda: self.get("serviceaccounts"), "the namespace's service account", pause=0.2)


@contextmanager
def control_plane(folder):
    need("kubernetes", "helm")
    plane, authority = ControlPlane(folder), Authority(folder, "kubernetes")
    certificate = authority.issue()
    (folder / "contrib").symlink_to(ROOT / "contrib")
    (folder / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
    plane.run(f"""openssl genrsa -out accounts.key
        kubectl config set-cluster test --server=https://127.0.0.1:6443 --certificate-authority={authority.ca}
        kubectl config set-credentials admin --token={TOKEN}
        kubectl config set-context test --cluster=test --user=admin
        kubectl config use-context test""")

    with ExitStack() as started:

        def start(command):
            with (folder / f"{command.split()[0]}.log").open("w") as log:
                process = subprocess.Popen(command.split(), cwd=folder, env=plane.variables, stdout=log, stderr=log)
            started.enter_context(process)
            started.callback(process.kill)

        start("etcd")
        start(f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --token-auth-file=tokens
            --bind-address=127.0.0.1 --advertise-address=10.77.0.1 --service-cluster-ip-range=10.96.0.0/16
            --tls-cert-file={certificate.cert} --tls-private-key-file={certificate.key}
            --service-account-issuer=test --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key""")
        wait_until(lambda: plane.run("kubectl get --raw /readyz", check=False).returncode == 0,
                   lambda: (folder / "kube-apiserver.log").read_text()[-3000:], seconds=300, pause=0.5)

        start("kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0")
        yield plane
