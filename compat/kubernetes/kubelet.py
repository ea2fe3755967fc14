"""A real Kubernetes node: the kubelet, containerd, kube-proxy and CoreDNS. It must run inside `confinement`.

OTTLA_NODE_TOOLS contains CoreDNS, with the CNI plugins in ../lib/cni. OTTLA_CONTAINERD is the unpacked package.
"""

import contextlib
import json
import os
import resource
import tempfile
from collections.abc import Iterator
from pathlib import Path

import confinement
import control_plane
import engine
from control_plane import HOST, KUBECONFIG, LOGS, SERVICES, STATE, SUBNET, TOOLS, Json, api, process

NODE_TOOLS = Path(os.environ["OTTLA_NODE_TOOLS"])
CONTAINERD = Path(os.environ["OTTLA_CONTAINERD"], "usr/bin")
NAME, ZONE, BRIDGE = "node-0", "zone-0", "pods"
PAUSE = "localhost/pause:latest"
# /run and /var/lib are private to the suite.
SOCKET = Path("/run/containerd/containerd.sock")
ARCHIVE = Path("/var/lib/images.tar")
VOLUMES = Path("/var/lib/volumes")

# AppArmor profiles would be loaded for the whole machine. No process is protected from the OOM killer.
CONTAINERD_CONFIG = f"""
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE}"
disable_apparmor = true
restrict_oom_score_adj = true
cni = {{ bin_dir = "{NODE_TOOLS.parent}/lib/cni", conf_dir = "{STATE}/cni" }}
"""
NETWORK = {
    "cniVersion": "1.0.0",
    "name": "pods",
    "plugins": [
        {
            "type": "bridge",
            "bridge": BRIDGE,
            "hairpinMode": True,
            "ipam": {"type": "host-local", "subnet": f"{SUBNET}.0/24", "routes": [{"dst": SERVICES, "gw": HOST}]},
        }
    ],
}
KUBELET_CONFIG = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
    "failSwapOn": False,
    "containerRuntimeEndpoint": f"unix://{SOCKET}",
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [HOST],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    # The free space of the machine must neither evict Pods nor remove images.
    "evictionHard": {"memory.available": "1Mi"},
    "imageGCHighThresholdPercent": 100,
}
# The zone and the cache times of a cluster from kubeadm. Other names do not exist: nothing is forwarded.
COREFILE = f"""
. {{
    bind {HOST}
    errors
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig {KUBECONFIG} test
        pods insecure
        ttl 30
    }}
    cache 30
}}
"""


@contextlib.contextmanager
def cluster() -> Iterator[None]:
    """Runs the control plane and one node that has the Ottla image."""
    _save_images()
    _create_bridge()
    os.environ |= {"PATH": f"{CONTAINERD}:{os.environ['PATH']}", "TMPDIR": "/run"}
    with contextlib.ExitStack() as stack:
        stack.enter_context(confinement.read_only_machine(LOGS))
        stack.enter_context(control_plane.running())
        (STATE / "cni").mkdir()
        (STATE / "cni/pods.conflist").write_text(json.dumps(NETWORK))
        (STATE / "containerd.toml").write_text(CONTAINERD_CONFIG)
        (STATE / "kubelet.json").write_text(json.dumps(KUBELET_CONFIG))
        (STATE / "Corefile").write_text(COREFILE)
        (STATE / "resolv.conf").write_text(f"nameserver {HOST}\n")
        engine.run("mount", "--bind", STATE / "resolv.conf", "/etc/resolv.conf")

        stack.enter_context(process(CONTAINERD / "containerd", "--config containerd.toml"))
        engine.wait_for("the socket of containerd", SOCKET.exists)
        ctr("images", "import", str(ARCHIVE))
        ARCHIVE.unlink()
        node = f"--kubeconfig {KUBECONFIG} --hostname-override {NAME}"
        identity = f"--node-ip {HOST} --node-labels topology.kubernetes.io/zone={ZONE}"
        stack.enter_context(process(TOOLS / "kubelet", f"{node} --config kubelet.json {identity}"))
        engine.wait_for("the node", _is_ready)
        # With 0, kube-proxy leaves the size of the machine's connection tracking table alone.
        proxy = f"{node} --conntrack-max-per-core 0 --oom-score-adj 0 --masquerade-all"
        stack.enter_context(process(TOOLS / "kube-proxy", proxy))
        stack.enter_context(process(NODE_TOOLS / "coredns", "-conf Corefile"))
        _create_volumes()
        stack.callback(engine.run, "cp", "-r", "/var/log/pods", LOGS, check=False)
        yield


def ctr(*arguments: str) -> str:
    return engine.run(CONTAINERD / "ctr", "--address", SOCKET, "--namespace", "k8s.io", *arguments)


def signal(pod: Json, name: str) -> None:
    """Sends a signal to the container of a Pod, without telling the kubelet."""
    container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    ctr("tasks", "kill", "--signal", name, container)


def _save_images() -> None:
    engine.build_image()
    with tempfile.TemporaryDirectory() as context:
        Path(context, "Containerfile").write_text(f'FROM {engine.BASE}\nENTRYPOINT ["sleep", "infinity"]\n')
        engine.build("--tag", PAUSE, context)
    engine.podman("save", "--multi-image-archive", "--output", ARCHIVE, engine.IMAGE, PAUSE)


def _create_bridge() -> None:
    for command in [
        f"link add {BRIDGE} address 02:00:00:00:00:01 up type bridge",
        f"address add {HOST}/24 dev {BRIDGE}",
        f"route add {SERVICES} dev {BRIDGE}",
    ]:
        engine.run("ip", *command.split())
    (confinement.SYSCTLS / "net/ipv4/ip_forward").write_text("1")


def _is_ready() -> bool:
    conditions = [each for node in api("/api/v1/nodes")["items"] for each in node["status"].get("conditions", [])]
    return any((each["type"], each["status"]) == ("Ready", "True") for each in conditions)


def _create_volumes() -> None:
    """Each is like a new disk: a file system that only root can write to, with a directory lost+found."""
    for index in range(32):
        directory = VOLUMES / str(index)
        directory.mkdir(parents=True)
        engine.run("mount", "-t", "tmpfs", "-o", "mode=755,size=2g", "tmpfs", directory)
        (directory / "lost+found").mkdir(0o700)
        source = {"local": {"path": str(directory)}}
        control_plane.create_volume(f"volume-{index}", source, "kubernetes.io/hostname", NAME)
