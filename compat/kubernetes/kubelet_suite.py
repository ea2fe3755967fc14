"""The Helm chart under a real kubelet: `cargo xtask compat kubelet`. Arguments select tests, as for unittest."""

import ssl
import unittest

import confinement
import control_plane
import kubelet
from control_plane import HOST, Json, api
from engine import wait_for
from release import PASSWORD, SECURED_CLIENT, TIMEOUT_SECONDS, Release, certificate, load, produce, request

# All Pods share one Kubernetes node.
ONE_NODE = "antiAffinity=false," + ",".join(
    f"{owner}pod.resources.requests.cpu=10m,{owner}pod.resources.requests.memory=128Mi"
    for owner in ["", "controllers.", "connect.", "sql."]
)


def is_ready(pod: Json) -> bool:
    ready = any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", []))
    return ready and "deletionTimestamp" not in pod["metadata"]


def restarts(pod: Json) -> int:
    return sum(container["restartCount"] for container in pod["status"].get("containerStatuses", []))


class Cluster(unittest.TestCase):
    """The tests of a subclass share one cluster, and run in the order of their names."""

    release: Release
    client: Json
    components: list[str]

    @classmethod
    def install(cls, values: str) -> None:
        cls.addClassCleanup(cls.remove)
        cls.release.helm("install", f"--set={ONE_NODE},{values}", "--wait", "--wait-for-jobs")

    @classmethod
    def remove(cls) -> None:
        for name in cls.release.kubectl("get pods -o name").split():
            log = control_plane.kubectl("logs", "--namespace", cls.release.namespace, name, check=False)
            (control_plane.LOGS / f"{cls.release.namespace}-{name.removeprefix('pod/')}.log").write_text(log)
        (control_plane.LOGS / f"{cls.release.namespace}-events.log").write_text(cls.release.kubectl("get events"))
        cls.release.kubectl("delete statefulsets,deployments,jobs --all")
        cls.release.kubectl("delete pods --all --grace-period 1")

    def pods(self, *components: str) -> dict[str, Json]:
        selector = f"app.kubernetes.io/component+in+({','.join(components or self.components)})"
        listed = api(f"/api/v1/namespaces/{self.release.namespace}/pods?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: pod for pod in listed}

    def uids(self, *components: str) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods(*components).values()}

    def assert_healthy(self) -> None:
        self.release.wait_for_rollout()
        wait_for("all replicas", lambda: self.release.describe()["unhealthy"] == [])

    def assert_installed(self, count: int) -> None:
        pods = self.pods()
        self.assertEqual([(is_ready(pod), restarts(pod)) for pod in pods.values()], [(True, 0)] * count, list(pods))
        self.assertEqual(self.release.describe()["unhealthy"], [])

    def assert_restarts(self, name: str, signal: str) -> None:
        """The kubelet must restart the container in the same Pod, and no other container."""
        before = self.pods()
        kubelet.signal(before[name], signal)
        expected = {each: (True, restarts(pod) + (each == name)) for each, pod in before.items()}

        def has_restarted() -> bool:
            return {each: (is_ready(pod), restarts(pod)) for each, pod in self.pods().items()} == expected

        wait_for(f"the restart of {name}", has_restarted, TIMEOUT_SECONDS)
        self.assert_healthy()

    def assert_replaced(self, name: str) -> None:
        """Kills a Pod. Its successor has the same name and another address."""
        old = self.pods()[name]
        kubelet.signal(old, "SIGKILL")
        self.release.kubectl(f"delete pod {name} --grace-period 1")
        wait_for("the new Pod", lambda: name in (pods := self.pods()) and is_ready(pods[name]), TIMEOUT_SECONDS)
        self.assertNotEqual(self.pods()[name]["status"]["podIP"], old["status"]["podIP"])
        self.assert_healthy()

    def assert_rolls(self) -> None:
        old = self.uids()
        self.release.upgrade(r"config.num\.partitions=2")

        def is_replaced(component: str) -> bool:
            ready = {pod["metadata"]["uid"] for pod in self.pods(component).values() if is_ready(pod)}
            self.assertGreaterEqual(len(ready), 2, "two nodes are down")
            return len(ready - old) == 3

        wait_for("the update", lambda: all([is_replaced(each) for each in self.components]), 2 * TIMEOUT_SECONDS)
        self.assert_healthy()
        self.assertEqual({restarts(pod) for pod in self.pods().values()}, {0})

    def assert_scales(self, topic: str) -> None:
        release, before = self.release, self.uids()
        release.upgrade("replicas=4")
        release.wait_for_rollout()
        release.wait_for_balancing(self.client, topic, 3)
        with self.assertRaisesRegex(RuntimeError, "pre-upgrade hooks failed"):
            release.upgrade("replicas=3")
        self.assertIn("ottla cluster drain 3", release.kubectl("logs job/ottla-check"))
        release.drain(3)
        release.upgrade("replicas=3")
        self.assert_healthy()
        wait_for("the removal of only the new Pod", lambda: self.uids() == before)
        self.assertEqual([broker["id"] for broker in release.describe()["brokers"]], [0, 1, 2])


class Combined(Cluster):
    """Three brokers that are also the voters. Clients use the node ports."""

    components = ["node"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = Release("combined")
        cls.client = {"bootstrap.servers": f"{HOST}:30090", "log_level": 0}
        external = "external.enabled=true,external.type=NodePort,external.allowPlaintext=true"
        balancing = r"config.ottla\.auto\.balance\.check\.interval\.ms=1000"
        servers = "connect.enabled=true,connect.replicas=1,sql.enabled=true"
        # After a failed liveness probe, the kubelet waits for the whole grace period.
        cls.install(f"{external},{balancing},{servers},terminationGracePeriodSeconds=30")
        cls.release.ottla("topic create load --partitions 12")

    def test_1_the_installation_is_reachable_through_its_services(self) -> None:
        self.assert_installed(3)
        self.release.ottla("topic create greetings")
        produce(self.client | {"bootstrap.servers": f"ottla.{self.release.domain}:9092"}, "greetings", [b"hello"])
        for service, path in [("ottla", "8081/subjects"), ("ottla-connect", "8083/connectors")]:
            self.assertEqual(request(f"http://{service}.{self.release.domain}:{path}"), (200, "[]"))
        status, body = request(f"http://ottla-sql.{self.release.domain}:8088/ksql", {"ksql": "SHOW TOPICS;"})
        self.assertEqual((status, "greetings" in body), (200, True), body)

    def test_2_a_crash_a_hang_and_a_killed_pod_lose_nothing(self) -> None:
        self.release.ottla("topic create faults --partitions 6")
        with load(self.client, "faults"):
            self.assert_restarts("ottla-1", "SIGKILL")
            self.assert_restarts("ottla-0", "SIGSTOP")
            self.assert_replaced("ottla-2")

    def test_3_a_rolling_update_and_scaling_lose_nothing(self) -> None:
        with load(self.client, "load"):
            self.assert_rolls()
            self.assert_scales("load")


class Dedicated(Cluster):
    """Dedicated controllers, two volumes for each broker, security and a rack. Clients use the Service."""

    components = ["node", "controller"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = release = Release("dedicated")
        cls.client = SECURED_CLIENT | {"bootstrap.servers": f"ottla.{release.domain}:9092"}
        certificate("ca")
        release.issue_node_certificate()
        release.secret("users", {"admin": PASSWORD})
        release.secret("logins", {"users": f"admin: {PASSWORD}\n"})
        values = [
            "controllers.enabled=true,controllers.loginsSecret=logins,storage.additionalVolumes.second.size=1Gi",
            "security.enabled=true,security.tlsSecret=node-tls,security.usersSecret=users,security.superUsers={admin}",
            r"rack.enabled=true,rack.spreadVoters=false,config.ottla\.auto\.balance\.check\.interval\.ms=1000",
        ]
        cls.install(",".join(values))
        release.ottla("topic create load --partitions 12")

    def test_1_the_installation_has_its_rack_and_uses_all_volumes(self) -> None:
        self.assert_installed(6)
        release = self.release
        self.assertEqual([broker["rack"] for broker in release.describe()["brokers"]], [kubelet.ZONE] * 3)
        wait_for("all logs", lambda: sum(release.replicas_by_directory("load").values()) == 36)
        counts = release.replicas_by_directory("load")
        self.assertEqual((len(counts), all(counts.values())), (6, True), counts)

    def test_2_killed_pods_lose_nothing(self) -> None:
        release = self.release
        release.ottla("topic create faults --partitions 6")
        with load(self.client, "faults"):
            quorum = release.ottla("kafka-metadata-quorum describe --replication").splitlines()
            leader = next(int(line.split()[0]) for line in quorum if line.split()[-1] == "Leader")
            self.assert_replaced(f"ottla-controller-{leader - 9000}")
            self.assert_replaced("ottla-1")

    def test_3_a_rolling_update_and_scaling_lose_nothing(self) -> None:
        with load(self.client, "load"):
            self.assert_rolls()
            self.assert_scales("load")

    def test_4_the_kubelet_delivers_a_renewed_certificate(self) -> None:
        renewed = self.release.issue_node_certificate()
        addresses = [(pod["status"]["podIP"], 8080) for pod in self.pods().values()]

        def is_renewed() -> bool:
            return all(ssl.get_server_certificate(address) == renewed for address in addresses)

        wait_for("the renewal", is_renewed, TIMEOUT_SECONDS)


if __name__ == "__main__":
    with confinement.private("kubelet"):
        control_plane.clear_logs()
        with kubelet.cluster():
            unittest.main(verbosity=2)
