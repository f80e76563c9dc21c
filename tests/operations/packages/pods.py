"""Runs the pods of rendered manifests as processes, each on a test host with its own root directory.

A pod has the image's start scripts and variables, and the user, variables and volumes of its manifest. A hosts
file stands for the cluster's DNS. Scheduling, restarts and the balancing of a Service are left out.
"""

import json
import os
import re
import shlex
import signal
import ssl
import subprocess
import urllib.error
import urllib.request

from tests import ROOT
from tests.support.builds import PROGRAM, binary
from tests.support.compose import CONTAINERFILE, IMAGE
from tests.support.network import on
from tests.support.wait import wait_until

NAMESPACE = "shop"
ENTRY_POINT = json.loads(re.search(r"^ENTRYPOINT (.*)", CONTAINERFILE, re.M)[1])
SYSTEM_DIRECTORIES = [name for name in ("bin", "dev", "etc", "lib", "lib64", "proc", "sys", "usr") if os.path.exists(f"/{name}")]


def of_kind(manifests, kind):
    return [manifest for manifest in manifests if manifest["kind"] == kind]


def variables_of(container, name, secrets, ips=()):
    """The environment that Kubernetes gives the pod of that name. secrets: {name: {key: text}}."""
    fields = {"metadata.name": name, "metadata.namespace": NAMESPACE, "status.podIPs": ",".join(ips),
              "metadata.labels['apps.kubernetes.io/pod-index']": name.rpartition("-")[2]}

    own = {}
    for entry in container["env"]:
        if "value" in entry:
            value = re.sub(r"\$\$|\$\((\w+)\)", lambda found: own[found[1]] if found[1] else "$", entry["value"])
        elif field := entry["valueFrom"].get("fieldRef"):
            value = fields[field["fieldPath"]]
        else:
            reference = entry["valueFrom"]["secretKeyRef"]
            value = secrets[reference["name"]][reference["key"]]
        assert entry["name"] not in own
        own[entry["name"]] = value

    return {f"IGGY_KAFKA_{key}": value for key, value in IMAGE.items()} | own


def kcat_with_hosts(hosts, *options, lines="", check=True):
    """Runs kcat with that file as /etc/hosts."""
    command = ["unshare", "--mount", "sh", "-euc", 'mount --bind "$0" /etc/hosts; exec kcat "$@"', hosts, *options]
    done = subprocess.run(command, input=lines, capture_output=True, text=True, timeout=180, check=False)
    assert not check or done.returncode == 0, done.stderr
    return done


class Pod:
    def __init__(self, cluster, stateful_set, index):
        self.cluster, self.name = cluster, f"{stateful_set['metadata']['name']}-{index}"
        template = stateful_set["spec"]["template"]
        self.spec, (self.container,) = template["spec"], template["spec"]["containers"]
        self.labels = template["metadata"]["labels"] | {"statefulset.kubernetes.io/pod-name": self.name}
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.host, self.root, self.process = cluster.network.host(self.name), cluster.folder / self.name, None

        if "IPv6" in cluster.families:
            cluster.network.clients.add_ipv6()
            self.host.add_ipv6(keeps_ipv4="IPv4" in cluster.families)
        self.ips = [{"IPv4": self.host.ip, "IPv6": self.host.ipv6}[family] for family in cluster.families]

        self._add_image()
        claims = [claim["metadata"]["name"] for claim in stateful_set["spec"].get("volumeClaimTemplates", [])]
        for mount in self.container.get("volumeMounts", []):
            self._add_volume(mount, claims)

    def _add_image(self):
        """/etc and /usr are those of this machine, so the image's own files are in /image."""
        for name in (*SYSTEM_DIRECTORIES, "image/bin"):
            (self.root / name).mkdir(parents=True)
        for name in PROGRAM, f"{PROGRAM}-import":
            (self.root / "image/bin" / name).touch()

        for name, source in {ENTRY_POINT[0]: ENTRY_POINT[0], PROGRAM: "with-settings"}.items():
            script = (ROOT / "packaging/image" / source).read_text()
            (self.root / "image" / name).write_text(script.replace("/usr/local", "/image"))
            (self.root / "image" / name).chmod(0o755)

    def _add_volume(self, mount, claims):
        """As with fsGroup, root owns a volume, and the pod has access through its group."""
        group = self.spec["securityContext"].get("fsGroup", 0)
        directory = self.root / mount["mountPath"].lstrip("/")
        directory.mkdir(parents=True, exist_ok=True)
        os.chown(directory, 0, group)

        if mount["name"] in claims:
            (directory / "lost+found").mkdir(mode=0o700)
            directory.chmod(0o2775)
            return

        (secret,) = (volume["secret"] for volume in self.spec["volumes"] if volume["name"] == mount["name"])
        assert "subPath" not in mount  # such a file would not follow its Secret
        texts, new = self.cluster.secrets[secret["secretName"]], directory / "..new"
        for item in secret.get("items", [{"key": key, "path": key} for key in texts]):
            new.write_text(texts[item["key"]])
            new.chmod(secret["defaultMode"])
            os.chown(new, 0, group)
            new.replace(directory / item["path"])

    def update_secrets(self):
        """As the kubelet, it replaces the files. The container's variables keep their values."""
        names = {volume["name"] for volume in self.spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            if mount["name"] in names:
                self._add_volume(mount, [])

    def _in_container(self, command):
        security = self.spec["securityContext"]
        script = f"""
            for name in {" ".join(SYSTEM_DIRECTORIES)}; do mount --rbind "/$name" "$name"; done
            mount --bind ../hosts etc/hosts
            for end in "" -import; do mount --bind {shlex.quote(binary())}$end image/bin/{PROGRAM}$end; done
            exec chroot --userspec={security["runAsUser"]}:{security["runAsGroup"]} --groups={security.get("fsGroup", security["runAsGroup"])} . env -i "$@" """
        return ["unshare", "--mount", "sh", "-euc", script, "pod", *map("=".join, self.variables.items()), *command]

    def start(self):
        self.variables = variables_of(self.container, self.name, self.cluster.secrets, self.ips) | {"PATH": "/image:/usr/bin"}
        command = self._in_container([*self.container.get("command", ENTRY_POINT), *self.container.get("args", [])])
        with on(self.host), self.root.with_suffix(".log").open("w") as log:
            self.process = subprocess.Popen(command, cwd=self.root, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        if "command" in self.container:  # the maintenance pod has no probe that shows the end of its start
            wait_until(self._catches_sigterm, f"the signal handler of {self.name}")

    def _catches_sigterm(self):
        assert self.process.poll() is None, self.log()
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as status:
            caught = int(re.search(r"SigCgt:\s+(\w+)", status.read())[1], 16)
        return caught & (1 << (signal.SIGTERM - 1))

    def execute(self, script):
        """The output of kubectl exec."""
        with on(self.host):
            return subprocess.check_output(self._in_container(["sh", "-euc", script]), cwd=self.root, text=True, timeout=180)

    def upgrade(self, manifests):
        """Replaces the container, and keeps the volumes."""
        self.stop()
        (self.container,) = of_kind(manifests, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"]
        self.start()

    def log(self):
        return self.root.with_suffix(".log").read_text()

    def address(self, port):
        """Probes and Services use the pod's first address."""
        ip = self.ips[0]
        return f"[{ip}]:{self.ports[port]}" if ":" in ip else f"{ip}:{self.ports[port]}"

    def get(self, scheme, port, path, headers=None):
        """The HTTP status, or None without a connection. As the kubelet, it accepts any certificate."""
        assert self.process.poll() is None, self.log()
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

        request = urllib.request.Request(f"{scheme.lower()}://{self.address(port)}{path}", headers=headers or {})
        try:
            with opener.open(request, timeout=60) as response:
                return response.status
        except urllib.error.URLError as error:
            return getattr(error, "code", None)

    def wait_for_probes(self):
        for probe in "livenessProbe", "readinessProbe":
            request = self.container[probe]["httpGet"]
            wait_until(lambda request=request: self.get(**request) == 200, f"{probe} of {self.name}")

    def stop(self):
        self.process.terminate()
        assert self.process.wait(self.spec["terminationGracePeriodSeconds"]) == 0, self.log()


class Cluster:
    """Starts all pods at once, and returns when they are ready. They end with the network."""

    def __init__(self, manifests, secrets, network, folder, families=("IPv4",)):
        self.secrets, self.network, self.folder, self.families = secrets, network, folder, families
        (stateful_set,) = of_kind(manifests, "StatefulSet")
        self.pods = [Pod(self, stateful_set, index) for index in range(stateful_set["spec"]["replicas"])]

        names = {"localhost": "127.0.0.1"}
        for service in of_kind(manifests, "Service"):
            names |= self._names_of(service, stateful_set["spec"]["serviceName"])
        (folder / "hosts").write_text("".join(f"{ip} {name}\n" for name, ip in names.items()))

        for pod in self.pods:
            pod.start()
        for pod in self.pods:
            pod.wait_for_probes()
            assert "has no effect" not in pod.log()

    def _names_of(self, service, subdomain):
        name, spec = service["metadata"]["name"], service["spec"]
        pods = [pod for pod in self.pods if spec["selector"].items() <= pod.labels.items()]
        assert pods and all(pods[0].ports[port["targetPort"]] == port["port"] for port in spec["ports"])

        if name == subdomain and spec["clusterIP"] == "None":
            return {f"{pod.name}.{name}.{NAMESPACE}.svc": pod.ips[0] for pod in pods}
        if spec.get("type") == "LoadBalancer":
            (pod,) = pods
            return {service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"]: pod.ips[0]}
        return {f"{name}.{NAMESPACE}.svc": pods[-1].ips[0]}

    def kcat(self, *options, **how):
        return kcat_with_hosts(self.folder / "hosts", *options, **how)
