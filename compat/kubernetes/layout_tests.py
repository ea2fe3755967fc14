"""Dedicated controllers and several volumes for each broker, with their Pods in `pod_runner`."""

import json
import socket
import ssl

import control_plane
import pod_runner
from engine import wait_for
from release import CA, PASSWORD, SECURED_CLIENT, TIMEOUT_SECONDS, certificate, load, request
from stand_in import ALL_OPTIONS, Installed, StandInRelease

SECOND, THIRD = (f"storage.additionalVolumes.{name}.size=1Gi" for name in ["second", "third"])


class Layout(Installed):
    # The flags of `helm install`, without those for the controllers and the volumes.
    flags: list[str]

    def assert_rendering_refused(self, reason: str, values: str) -> None:
        with self.assertRaisesRegex(RuntimeError, reason):
            self.release.helm("upgrade", "--no-hooks", *self.flags, f"--set={values}")

    def assert_check_refuses(self, reason: str, values: str) -> None:
        """Runs the check as Argo CD does, which renders the chart without access to the cluster."""
        release = self.release
        jobs = release.helm("template", *self.flags, f"--set={values}", "--show-only=templates/jobs.yaml")
        release.kubectl("apply -l app.kubernetes.io/component=check -f -", jobs)
        release.kubectl("wait job/ottla-check --for condition=Failed --timeout 120s")
        self.assertIn(reason, "".join(pod.log.read_text() for pod in release.pods("check")))
        release.kubectl("delete job ottla-check --cascade=foreground")

    def assert_reinstallation_fails(self, reason: str, values: str, *components: str) -> None:
        release = self.release
        self.uninstall()
        release.helm("install", *self.flags, f"--set={values}")

        def have_refused(component: str) -> bool:
            return sum(any(pod.exit_statuses) and reason in pod.log.read_text() for pod in release.pods(component)) >= 3

        wait_for("the failed starts", lambda: all(have_refused(component) for component in components))

    def assert_installation_refused(self, reason: str, values: str) -> None:
        with self.assertRaisesRegex(RuntimeError, reason):
            self.release.helm("install", *self.flags, f"--set={values}")

    def uninstall(self) -> None:
        control_plane.helm("uninstall", "ottla", "--namespace", self.release.namespace)
        self.release.remove()

    def assert_healthy(self) -> None:
        self.release.wait_for_rollout()
        wait_for("all replicas", lambda: self.release.describe()["unhealthy"] == [])


class DedicatedControllers(Layout):
    """A secured release with racks and two volumes."""

    flags = [ALL_OPTIONS, "--set=connect.enabled=false,sql.enabled=false,controllers.loginsSecret=logins"]
    values = f"controllers.enabled=true,{SECOND}"

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = release = StandInRelease("dedicated")
        cls.addClassCleanup(release.remove)
        cls.client = SECURED_CLIENT | {"bootstrap.servers": f"ottla.{release.domain}:9092"}
        certificate("ca")
        release.issue_node_certificate()
        release.secret("users", {"admin": PASSWORD})
        release.secret("logins", {"users": f"admin: {PASSWORD}\n"})
        release.helm("install", *cls.flags, f"--set={cls.values}", "--wait")
        release.wait_for_rollout()

    def test_1_controllers_vote_and_are_in_three_zones(self) -> None:
        release = self.release
        lines = release.ottla("kafka-metadata-quorum describe --replication").splitlines()[1:]
        observes = {int(line.split()[0]): line.split()[-1] == "Observer" for line in lines}
        self.assertEqual(observes, {0: True, 1: True, 2: True, 9000: False, 9001: False, 9002: False})
        nodes = [
            json.loads(release.kubectl(f"get node {pod.spec['nodeName']} -o json"))
            for pod in release.pods("controller")
        ]
        self.assertEqual(len({node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in nodes}), 3)

    def test_2_every_port_requires_authentication(self) -> None:
        release = self.release
        self.assertEqual(release.listening_ports("controller"), {8080, 9093})
        self.assertEqual(release.listening_ports("node"), {8080, 8081, 9091, 9092, 9094})
        host = f"ottla-controller-0.ottla-controller.{release.domain}"
        logins = [None, "admin:wrong", f"admin:{PASSWORD}"]
        self.assertEqual([request(f"https://{host}:8080/metrics", login=login)[0] for login in logins], [401, 401, 200])
        context = ssl.create_default_context(cafile=CA)
        connection = context.wrap_socket(socket.create_connection((host, 9093), 30), server_hostname=host)
        with connection, self.assertRaisesRegex(ssl.SSLError, "CERTIFICATE_REQUIRED"):
            connection.recv(1)
        monitor = json.loads(release.kubectl("get podmonitor ottla-controller -o json"))["spec"]
        self.assertEqual(monitor["podMetricsEndpoints"][0]["tlsConfig"]["serverName"], f"ottla.{release.domain}")

    def test_3_an_upgrade_cannot_change_the_quorum(self) -> None:
        for values, value in [(SECOND, "enabled"), (f"{self.values},controllers.replicas=5", "replicas=3")]:
            self.assert_rendering_refused(f"cannot change controllers.{value}", values)
            self.assert_check_refuses(f"cannot change controllers.{value}", values)
        self.assert_upgrade_refused("controllers.storage.size=1Ti", "cannot change controllers.storage.size=10Gi")

    def test_4_scaling_a_rolling_update_and_a_lost_controller_volume_lose_nothing(self) -> None:
        release = self.release
        release.ottla("topic create load --partitions 12")
        with load(self.client, "load"):
            self.assert_rolls(r"config.num\.partitions=2", "node", "controller")
            running = release.pods("controller") + release.pods()
            release.upgrade("replicas=4")
            release.wait_for_rollout()
            release.wait_for_balancing(self.client, "load", 3)
            release.drain(3)
            release.upgrade("replicas=3")
            release.wait_for_rollout()
            self.assertEqual(release.pods("controller") + release.pods(), running, "scaling must not restart nodes")
            release.kubectl("delete pvc/data-ottla-controller-1 pod/ottla-controller-1")
            self.assert_healthy()
        self.assertEqual([broker["id"] for broker in release.describe()["brokers"]], [0, 1, 2])

    def test_5_controllers_restart_only_while_the_others_are_running(self) -> None:
        release = self.release
        brokers, first = release.pods(), release.pods("controller")[0]

        def is_behind() -> bool:
            rows = [line.split() for line in release.ottla("kafka-metadata-quorum describe --replication").splitlines()]
            caught_up = {row[0]: int(row[5]) for row in rows[1:]}
            return max(caught_up.values()) - caught_up["9000"] > 5000

        pod_runner.held.add(first.name)
        release.kubectl(f"delete pod {first.name}")
        wait_for("the lag of the controller", is_behind)
        self.assert_upgrade_refused("controllers.pod.labels.a=b", "voter 9000 is down")
        pod_runner.held.clear()
        release.wait_for_rollout()
        self.assert_rolls("controllers.pod.labels.a=b", "controller")
        self.assertEqual(release.pods(), brokers)

    def test_6_the_volumes_serve_only_the_same_quorum_and_layout(self) -> None:
        release = self.release
        release.ottla("topic create kept")
        with load(self.client, "kept"):
            five = f"{self.values},controllers.replicas=5"
            self.assert_reinstallation_fails("controllers.replicas=3", five, "node", "controller")
            self.assert_reinstallation_fails("set controllers.enabled=true", SECOND, "node")
            self.assert_reinstallation_fails("/var/lib/ottla/data: Not a directory", "replicas=3", "node")
            self.assert_reinstallation_fails("set storage.additionalVolumes.second", "controllers.enabled=true", "node")
            self.uninstall()
            release.helm("install", *self.flags, f"--set={self.values}")
            self.assert_healthy()


class FiveControllers(Layout):
    """A release without security, with one volume for each broker."""

    def test_the_quorum_survives_two_failures(self) -> None:
        self.release = release = StandInRelease("five")
        self.addCleanup(release.remove)
        release.helm("install", "--set=controllers.enabled=true,controllers.replicas=5", "--wait")
        release.wait_for_rollout()
        for pod in release.pods("controller")[:2]:
            pod_runner.held.add(pod.name)
            pod.kill()
        wait_for("the failures", lambda: sum(pod.is_ready for pod in release.pods("controller")) == 3)
        release.ottla("topic create created-later")
        self.assertIn("created-later", release.ottla("topic list"))


class SeveralVolumes(Layout):
    """A release without security or dedicated controllers, which is installed with one volume."""

    flags = ["--set=storage.size=1Gi"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = release = StandInRelease("volumes")
        cls.addClassCleanup(release.remove)
        cls.client = {"bootstrap.servers": f"ottla.{release.domain}:9092", "log_level": 0}
        release.helm("install", *cls.flags, "--wait")
        release.wait_for_rollout()

    def test_1_new_values_alone_add_neither_controllers_nor_volumes(self) -> None:
        self.assert_rendering_refused("cannot change controllers.enabled", "controllers.enabled=true")
        self.assert_check_refuses("cannot set controllers.enabled", "controllers.enabled=true")
        self.assert_rendering_refused("to add storage.additionalVolumes.second", SECOND)
        self.assert_check_refuses("to add storage.additionalVolumes.second", SECOND)
        self.uninstall()
        self.assert_installation_refused("without those of most controllers", "controllers.enabled=true")
        self.release.helm("install", *self.flags)
        self.assert_healthy()

    def test_2_volumes_are_added_and_used(self) -> None:
        release = self.release
        release.ottla("topic create old --partitions 3")
        with load(self.client, "old"):
            release.kubectl("delete statefulset ottla --cascade=orphan")
            release.helm("upgrade", "--reuse-values", "--no-hooks", f"--set={SECOND},{THIRD}")
            for ordinal in range(3):
                release.kubectl(f"delete pod ottla-{ordinal}")
                release.kubectl(f"wait pod/ottla-{ordinal} --for create --timeout {TIMEOUT_SECONDS}s")
                release.kubectl(f"wait pod/ottla-{ordinal} --for condition=Ready --timeout {TIMEOUT_SECONDS}s")
            self.assert_healthy()
        release.ottla("topic create new --partitions 24")
        wait_for("all logs", lambda: sum(release.replicas_by_directory("new").values()) == 72)
        counts = release.replicas_by_directory("new")
        self.assertEqual((len(counts), all(counts.values())), (9, True), counts)
        for volume in ["log-second", "log-third"]:
            self.assertTrue(list(release.pods()[0].directory(volume).glob("log/new-*")), volume)

    def test_3_an_upgrade_cannot_remove_or_change_a_volume(self) -> None:
        for values in [SECOND, "replicas=3"]:
            self.assert_rendering_refused("cannot remove storage.additionalVolumes", values)
            self.assert_check_refuses("cannot change storage.additionalVolumes.third", values)
        self.assert_upgrade_refused("storage.additionalVolumes.third.size=1Ti", "additionalVolumes.third=1Gi")

    def test_4_each_lost_volume_is_replaced(self) -> None:
        release = self.release
        with load(self.client, "new"):
            release.kubectl("delete pvc/log-second-ottla-1 pod/ottla-1")
            self.assert_healthy()
            # The first volume has the metadata log, without which a node does not use the others.
            release.kubectl("delete pvc/data-ottla-2 pod/ottla-2")
            wait_for("the failed start", lambda: 1 in release.pods()[-1].exit_statuses)
            self.assertIn("is empty while others are formatted", release.pods()[-1].log.read_text())
            release.kubectl("delete pvc/log-second-ottla-2 pvc/log-third-ottla-2 pod/ottla-2")
            self.assert_healthy()

    def test_5_the_volumes_serve_only_the_same_layout(self) -> None:
        both = f"{SECOND},{THIRD}"
        self.release.ottla("topic create kept --partitions 6")
        with load(self.client, "kept"):
            for reason, values in [
                ("set storage.additionalVolumes.third", SECOND),
                ("/var/lib/ottla/data: Not a directory", "replicas=3"),
                ("set storage.additionalVolumes.third", f"{SECOND},storage.additionalVolumes.misspelled.size=1Gi"),
            ]:
                self.assert_reinstallation_fails(reason, values, "node")
            self.uninstall()
            self.release.helm("install", *self.flags, f"--set={both}")
            self.assert_healthy()
