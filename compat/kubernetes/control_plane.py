"""A real Kubernetes control plane in the suite's network namespace. OTTLA_KUBERNETES_TOOLS contains its programs."""

import contextlib
import http.client
import json
import os
import secrets
import shutil
import ssl
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import engine

Json = Any
TOOLS = Path(os.environ["OTTLA_KUBERNETES_TOOLS"])
CHART = engine.ROOT / "packaging/helm/ottla"
LOGS = engine.ROOT / "target/compat/kubernetes" / Path(sys.argv[0]).stem
# /run is private to the suite.
STATE = Path("/run/kubernetes")
KUBECONFIG = STATE / "kubeconfig"
CA = STATE / "apiserver.crt"
SUBNET, SERVICES = "10.89.0", "10.96.0.0/24"
STORAGE_CLASS = "local"
HOST, PORT = f"{SUBNET}.1", 6443
TOKEN = secrets.token_hex()
CONTROLLERS = (
    "statefulset,deployment,replicaset,job,disruption,endpointslice,garbagecollector,serviceaccount,"
    "root-ca-cert-publisher,persistentvolume-binder,pvc-protection"
)


class ApiError(Exception):
    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"{status}: {body}")
        self.status = status


def api(path: str, method: str = "GET", body: Json = None) -> Json:
    media_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
    context = ssl.create_default_context(cafile=CA)
    with contextlib.closing(http.client.HTTPSConnection(HOST, PORT, context=context, timeout=60)) as connection:
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": media_type}
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise ApiError(response.status, response.read().decode())
        return json.load(response)


def kubectl(*arguments: str, stdin: str = "", check: bool = True) -> str:
    return engine.run(TOOLS / "kubectl", "--kubeconfig", KUBECONFIG, *arguments, stdin=stdin, check=check)


def helm(*arguments: str | Path) -> str:
    return engine.run(TOOLS / "helm", "--kubeconfig", KUBECONFIG, *arguments, timeout=600)


@contextlib.contextmanager
def process(program: Path, flags: str) -> Iterator[None]:
    """Runs a program during the block, with its output in LOGS."""
    with (
        (LOGS / f"{program.name}.log").open("w") as log,
        subprocess.Popen([program, *flags.split()], cwd=STATE, stdout=log, stderr=log) as child,
    ):
        try:
            yield
        finally:
            child.kill()


def clear_logs() -> None:
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    print(f"logs: {LOGS}", flush=True)


@contextlib.contextmanager
def running() -> Iterator[None]:
    """HOST must be an address of this network namespace."""
    _write_credentials()
    with contextlib.ExitStack() as processes:

        def start(program: str, flags: str) -> None:
            processes.enter_context(process(TOOLS / program, flags))

        start("etcd", "--data-dir etcd")
        start(
            "kube-apiserver",
            f"""--etcd-servers http://127.0.0.1:2379 --bind-address {HOST} --advertise-address {HOST} --cert-dir {STATE}
            --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range {SERVICES}
            --service-account-issuer https://localhost --service-account-key-file signing.key
            --service-account-signing-key-file signing.key --disable-admission-plugins TaintNodesByCondition
            --kubelet-preferred-address-types InternalIP""",
        )
        engine.wait_for("the API server", _is_ready, 300)
        client = f"--kubeconfig {KUBECONFIG} --leader-elect=false --secure-port 0"
        start("kube-controller-manager", f"{client} --controllers {CONTROLLERS} --root-ca-file {CA}")
        start("kube-scheduler", client)
        _create_kinds()
        yield


def _is_ready() -> bool:
    try:
        return bool(api("/api/v1/namespaces/default/services/kubernetes"))
    except OSError, ApiError:
        return False


def _write_credentials() -> None:
    STATE.mkdir()
    (STATE / "tokens.csv").write_text(f"{TOKEN},admin,1,system:masters\n")
    engine.run("openssl", "genrsa", "-out", STATE / "signing.key", "2048")
    cluster = {"server": f"https://{HOST}:{PORT}", "certificate-authority": str(CA)}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": TOKEN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    KUBECONFIG.touch(0o600)
    KUBECONFIG.write_text(json.dumps(config))
    # Variables such as HELM_KUBEAPISERVER would override the kubeconfig.
    for name in [name for name in os.environ if name.startswith(("HELM_", "KUBE")) or name.lower().endswith("_proxy")]:
        del os.environ[name]
    for name in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME", "KUBECACHEDIR"]:
        os.environ[name] = str(STATE / name.lower())


def create_volume(name: str, source: Json, label: str, value: str) -> None:
    """Creates a volume of the default class that only nodes with the label can use."""
    has_label = {"key": label, "operator": "In", "values": [value]}
    spec: Json = {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "storageClassName": STORAGE_CLASS}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [has_label]}]}}
    api("/api/v1/persistentvolumes", "POST", {"metadata": {"name": name}, "spec": spec | source})


def _create_kinds() -> None:
    """The default StorageClass, and the Prometheus Operator's kinds without their schemas."""
    default = {"name": STORAGE_CLASS, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    binding = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    api("/apis/storage.k8s.io/v1/storageclasses", "POST", {"metadata": default, **binding})
    for kind in ["PodMonitor", "PrometheusRule"]:
        group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions}
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        api("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", definition)
