"""A stand-in for the kubelet and the cluster DNS: runs scheduled Pods with Podman, and reports their status.

It supports only what the chart uses. A shared /etc/hosts resolves each Service to its ready endpoints.
"""

import base64
import contextlib
import functools
import http.client
import itertools
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import engine
from control_plane import HOST, LOGS, PORT, STATE, SUBNET, ApiError, Json, api, create_volume

NETWORK = "pods"
HOSTS = STATE / "hosts"
PERIOD_SECONDS = 1
# Pods with these names are not started, as if their machines were down.
held: set[str] = set()
# The Pods that exist, by UID.
pods: dict[str, Pod] = {}
_addresses = (f"{SUBNET}.{host}" for host in itertools.cycle(range(10, 250)))


class Pod:
    def __init__(self, manifest: Json) -> None:
        self.manifest, self.spec = manifest, manifest["spec"]
        self.name: str = manifest["metadata"]["name"]
        self.uid: str = manifest["metadata"]["uid"]
        self.namespace: str = manifest["metadata"]["namespace"]
        self.ip = next(_addresses)
        self.log = LOGS / f"{self.namespace}-{self.name}-{self.ip}.log"
        self.is_ready = False
        self.exit_statuses: list[int] = []
        self.deleted = threading.Event()
        self._reported: Json = None

    def run(self) -> None:
        while self.name in held and not self.deleted.wait(PERIOD_SECONDS):
            pass
        phase = "Failed"
        if not self.deleted.is_set():
            self.write_volumes()
        containers = self.spec.get("initContainers", []) + self.spec["containers"]
        while not self.deleted.is_set():
            phase = "Succeeded" if all(self._run(container) == 0 for container in containers) else "Failed"
            if self.spec["restartPolicy"] == "Never":
                break
            self._report("Running", False)
            self.deleted.wait(3 * PERIOD_SECONDS)
        self._report(phase, False)
        self.deleted.wait()
        self._api(f"pods/{self.name}", "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def kill(self) -> None:
        self.deleted.set()
        engine.podman("kill", self.uid, check=False)

    def write_volumes(self) -> None:
        for volume in self.spec["volumes"]:
            directory = self.directory(volume["name"])
            directory.mkdir(parents=True, exist_ok=True)
            directory.chmod(0o777)
            for source in volume.get("projected", {}).get("sources", [volume]):
                for name, content in self._files(source).items():
                    (directory / name).write_text(content)

    def directory(self, volume: str) -> Path:
        claim = next(each for each in self.spec["volumes"] if each["name"] == volume).get("persistentVolumeClaim")
        owner = self._api(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"] if claim else self.uid
        return Path(STATE, "volumes", owner, volume)

    def _api(self, path: str, method: str = "GET", body: Json = None) -> Json:
        """Returns None if the object is gone, or was replaced."""
        try:
            return api(f"/api/v1/namespaces/{self.namespace}/{path}", method, body)
        except ApiError as error:
            if error.status in (404, 409) or "metadata.uid" in str(error):
                return None
            raise

    def _files(self, source: Json) -> dict[str, str]:
        if config_map := source.get("configMap"):
            return dict(self._api(f"configmaps/{config_map['name']}")["data"])
        if fields := source.get("downwardAPI"):
            annotations = self.manifest["metadata"]["annotations"]
            return {item["path"]: annotations[item["fieldRef"]["fieldPath"].split("'")[1]] for item in fields["items"]}
        if secret := source.get("secret"):
            found = self._api(f"secrets/{secret['secretName']}")
            data = {} if found is None and secret.get("optional") else found["data"]
            items = secret.get("items", [{"key": key, "path": key} for key in data])
            return {item["path"]: base64.b64decode(data[item["key"]]).decode() for item in items}
        if token := source.get("serviceAccountToken"):
            issued = self._api(f"serviceaccounts/{self.spec['serviceAccountName']}/token", "POST", {"spec": {}})
            return {token["path"]: issued["status"]["token"]}
        return {}

    def _environment(self, container: Json) -> dict[str, str]:
        fields = self.manifest | {"status": {"podIP": self.ip, "hostIP": HOST}}
        values = {"KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for variable in container["env"]:
            name, source = variable["name"], variable.get("valueFrom")
            if not source:
                values[name] = variable["value"]
            elif "fieldRef" in source:
                values[name] = functools.reduce(dict.__getitem__, source["fieldRef"]["fieldPath"].split("."), fields)
            else:
                reference = source["configMapKeyRef"]
                config_map = self._api(f"configmaps/{reference['name']}")
                if config_map and reference["key"] in config_map["data"]:
                    values[name] = config_map["data"][reference["key"]]
        return values

    def _command(self, container: Json) -> list[str]:
        environment = self._environment(container)
        program, *arguments = container["command"]
        for reference in ["$$", *(f"$({name})" for name in environment)]:
            assert reference not in "".join(arguments), f"a kubelet would expand {reference}"
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        command = f"""podman run --rm --name {self.uid} --hostname {self.name} --network {NETWORK} --ip {self.ip}
            --no-hosts --dns none --volume {HOSTS}:/etc/hosts:ro --volume /dev/null:/etc/resolv.conf:ro --user {user}
            --read-only --read-only-tmpfs=false --image-volume ignore --cap-drop all --security-opt no-new-privileges
            --entrypoint {program}""".split()
        command += [f"--env={name}={value}" for name, value in environment.items()]
        for mount in container["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            command.append(f"--volume={self.directory(mount['name'])}:{mount['mountPath']}:{mode}")
        return [*command, container["image"], *arguments]

    def _run(self, container: Json) -> int:
        first_probe = time.monotonic() + container.get("readinessProbe", {}).get("initialDelaySeconds", 0)
        failures = 0
        with self.log.open("a") as log, subprocess.Popen(self._command(container), stdout=log, stderr=log) as process:
            while process.poll() is None:
                # Publishes the address before the first probe, which can take seconds to fail.
                self._report("Running", self.is_ready)
                if self.deleted.wait(PERIOD_SECONDS):
                    self._report("Running", False)
                    grace = str(self.spec["terminationGracePeriodSeconds"])
                    engine.podman("stop", "--time", grace, self.uid, check=False)
                elif "readinessProbe" in container and time.monotonic() >= first_probe:
                    kinds = ["readinessProbe"] if self.is_ready else ["startupProbe", "livenessProbe", "readinessProbe"]
                    failures = 0 if all(self._probe(container, container[kind]) for kind in kinds) else failures + 1
                    tolerated = container["readinessProbe"]["failureThreshold"] if self.is_ready else 1
                    self._report("Running", failures < tolerated)
        self.exit_statuses.append(process.returncode)
        return process.returncode

    def _probe(self, container: Json, probe: Json) -> bool:
        request, timeout = probe["httpGet"], probe["timeoutSeconds"]
        port = next(port["containerPort"] for port in container["ports"] if port["name"] == request["port"])
        connection = http.client.HTTPConnection(self.ip, port, timeout)
        if request["scheme"] == "HTTPS":
            # The kubelet does not verify certificates either.
            context = ssl._create_unverified_context()
            connection = http.client.HTTPSConnection(self.ip, port, timeout=timeout, context=context)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        return False

    def _report(self, phase: str, is_ready: bool) -> None:
        self.is_ready = is_ready
        if self._reported != (phase, is_ready):
            self._reported = (phase, is_ready)
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            status = {"phase": phase, "podIP": self.ip, "podIPs": [{"ip": self.ip}], "conditions": [ready]}
            self._api(f"pods/{self.name}/status", "PATCH", {"metadata": {"uid": self.uid}, "status": status})


def _write_hosts() -> None:
    lines = ["127.0.0.1 localhost"]
    lines += [
        f"{pod.ip} {pod.name} {pod.ip.replace('.', '-')}.{pod.namespace}.pod.cluster.local" for pod in pods.values()
    ]
    services = {each["metadata"]["uid"]: each["metadata"] for each in api("/api/v1/services")["items"]}
    for endpoints in api("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
        service = services.get(endpoints["metadata"].get("ownerReferences", [{}])[0].get("uid"))
        for endpoint in endpoints["endpoints"] or []:
            if service and endpoint["conditions"]["ready"]:
                name = "{name}.{namespace}.svc.cluster.local".format(**service)
                own = f"{endpoint['hostname']}.{name}" if "hostname" in endpoint else ""
                external = service.get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname", "")
                lines.append(f"{endpoint['addresses'][0]} {name} {own} {external}")
    # The file is bind-mounted, so it cannot be replaced, and readers must never find it truncated.
    with HOSTS.open("r+") as hosts:
        hosts.write("\n".join([*lines, ""]).ljust(HOSTS.stat().st_size, "\n"))


def _synchronize(stopped: threading.Event) -> None:
    while not stopped.wait(PERIOD_SECONDS):
        listed = {pod["metadata"]["uid"]: pod for pod in api("/api/v1/pods")["items"] if "nodeName" in pod["spec"]}
        for uid in pods.keys() - listed.keys():
            pods.pop(uid).deleted.set()
        for uid, manifest in listed.items():
            if uid not in pods:
                pods[uid] = Pod(manifest)
                threading.Thread(target=pods[uid].run, daemon=True).start()
            if "deletionTimestamp" in manifest["metadata"]:
                pods[uid].deleted.set()
        _write_hosts()


def create_network() -> None:
    engine.create_network(NETWORK, "--disable-dns", "--subnet", f"{SUBNET}.0/24")


def _create_nodes() -> None:
    """Six nodes in three zones, and zonal volumes."""
    for index in range(6):
        name, zone = f"node-{index}", f"zone-{index // 2}"
        labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "topology.kubernetes.io/zone": zone}
        status = {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "100"}}
        api("/api/v1/nodes", "POST", {"metadata": {"name": name, "labels": labels}, "status": status})
    for index in range(90):
        unused = {"hostPath": {"path": "/unused"}}
        create_volume(f"volume-{index}", unused, "topology.kubernetes.io/zone", f"zone-{index % 3}")


@contextlib.contextmanager
def running() -> Iterator[None]:
    _create_nodes()
    HOSTS.write_text("127.0.0.1 localhost\n")
    # These mounts are private to the suite. Without a name server, unknown names fail immediately.
    engine.run("mount", "--bind", HOSTS, "/etc/hosts")
    engine.run("mount", "--bind", "/dev/null", "/etc/resolv.conf")
    stopped = threading.Event()
    with ThreadPoolExecutor() as executor:
        loop = executor.submit(_synchronize, stopped)
        try:
            yield
        finally:
            stopped.set()
            loop.result()
