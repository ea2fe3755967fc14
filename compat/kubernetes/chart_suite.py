"""Tests of the Helm chart: `cargo xtask compat kubernetes`. Arguments select tests, as for unittest."""

import socket
import ssl
import unittest

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

import control_plane
import engine
import pod_runner
from control_plane import HOST, ApiError, api
from engine import wait_for
from layout_tests import DedicatedControllers, FiveControllers, SeveralVolumes
from release import CA, PASSWORD, SECURED_CLIENT, Release, certificate, load, produce, request
from rendering_tests import EarlierValues, NetworkPolicy
from stand_in import ALL_OPTIONS, Installed, StandInRelease

# unittest runs the classes of this module.
__all__ = ["DedicatedControllers", "EarlierValues", "FiveControllers", "NetworkPolicy", "SeveralVolumes"]


class Manifests(unittest.TestCase):
    def test_rendering_is_repeatable_and_accepted(self) -> None:
        release = Release("rendered")
        controllers = "controllers.enabled=true,controllers.loginsSecret=logins"
        variants = [
            f"{controllers},controllers.replicas=5,controllers.storage.className=fast,rack.spreadVoters=false",
            f"{controllers},storage.additionalVolumes.a.size=1Ti,storage.additionalVolumes.b.size=1Gi",
            r"replicas=7,storage.className=fast,config.default\.replication\.factor=7,pod.env[0].name=KAFKA_NUM_PARTITIONS",
            "antiAffinity=false,schemaRegistry.enabled=false,image.repository=registry:5000/ottla,image.tag=1@sha256:ab",
        ]
        for flags in [[], *([ALL_OPTIONS, "--set", values] for values in variants)]:
            rendered = release.helm("template", *flags)
            self.assertEqual(rendered, release.helm("template", *flags))
            release.kubectl("apply --dry-run=server --validate=strict --warnings-as-errors -f -", rendered)
        self.assertIn("path: /readyz/caught-up}", rendered)
        self.assertIn("log.retention.ms=604800000\n", rendered)
        self.assertIn('activecontrollercount{ottla_cluster="rendered/ottla"})', rendered)
        self.assertIn('up{ottla_cluster="rendered/ottla", job=', rendered)

    def test_a_single_node_with_a_name_an_affinity_and_a_numeric_tag(self) -> None:
        release = Release("single")
        rule = "pod.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=zone"
        rendered = release.helm("template", f"--set=replicas=1,fullnameOverride=kafka,image.tag=20261228,{rule}")
        release.kubectl("apply --dry-run=server --validate=strict -f -", rendered)
        self.assertRegex(rendered, r"controller.quorum.voters=0@kafka-0[^,\n]*\n")
        self.assertRegex(rendered, '"topologyKey":"zone".*"topologyKey":"kubernetes.io/hostname"')
        for text in (':20261228"', "min.insync.replicas=1\n", "offsets.topic.replication.factor=1\n"):
            self.assertIn(text, rendered)

    def test_invalid_values_are_rejected_by_name(self) -> None:
        release = Release("invalid")
        for values, message in {
            "replicas=2": "must be 1 or at least 3",
            "fullnameOverride=a.b": "/fullnameOverride",
            "securty.enabled=true": "'securty' not allowed",
            "clusterId=short": "/clusterId",
            "image.repository=": "image.repository is required",
            "image.repository=registry:5000/ottla:1": "must not contain a tag",
            "image.tag=sha256:abc": "image.tag must be",
            "config.listeners=x": "the chart sets the property listeners",
            r"config.metadata\.log\.dir=/tmp": "the chart sets the property metadata.log.dir",
            "pod.env[0].name=KAFKA_LOG_DIRS": "remove KAFKA_LOG_DIRS from pod.env",
            "pod.env[0].name=OTTLA_HTTP_LISTENER": "remove OTTLA_HTTP_LISTENER from pod.env",
            "connect.enabled=true,connect.pod.env[0].name=CONNECT_GROUP_ID": "remove CONNECT_GROUP_ID from pod.env",
            r"config.default\.replication\.factor=4": "factor=4 exceeds the number of brokers",
            r"config.min\.insync\.replicas=4": "replicas=4 exceeds the number of brokers",
            "external.nodePort=65533": "external.nodePort is too high",
            r"config.log\.retention\.ms=9223372036854775807": "quote the value",
            "security.enabled=true": "requires security.tlsSecret",
            "security.tlsSecret=a": "requires security.enabled",
            "security.tlsSecret=a,sql.enabled=true,sql.tlsSecret=a": "must differ",
            "external.enabled=true": "or external.allowPlaintext",
            "external.enabled=true,external.allowPlaintext=true": "external.host must contain",
            "controllers.enabled=true,controllers.loginsSecret=a": "controllers.loginsSecret requires security",
            "controllers.replicas=4": "/controllers/replicas",
            "controllers.enabled=true,replicas=1": "requires replicas from 3",
            f"controllers.enabled=true,fullnameOverride={'a' * 42}": "at most 41 characters",
            "controllers.enabled=true,controllers.storage=null": "requires controllers.storage",
            "controllers.enabled=true,controllers.config.listeners=x": "the chart sets the property listeners",
            "controllers.enabled=true,controllers.pod.env[0].name=KAFKA_NODE_ID": "remove KAFKA_NODE_ID",
            "storage.additionalVolumes.a-b.size=1Gi": "'a-b' does not match",
            "storage.additionalVolumes.a.className=fast": "missing property 'size'",
            "storage.additionalVolumes.a.size=1Gi,pod.volumes[0].name=log-a": "must not contain log-a",
            "monitoring.alerts=true": "requires monitoring.podMonitor",
        }.items():
            with self.subTest(values), self.assertRaisesRegex(RuntimeError, message):
                release.helm("template", "--set", values)


class WithServers(Installed):
    def assert_connect_and_sql_work(self, scheme: str) -> None:
        release = self.release
        release.ottla("topic create app-orders --partitions 4")
        produce(self.client, "app-orders", [b'{"item": "item-%d"}' % number for number in range(20)])
        converter = "org.apache.kafka.connect.storage.StringConverter"
        config = {"connector.class": "FileStreamSink", "topics": "app-orders", "file": "/var/lib/ottla/out"}
        connector = {"name": "archive", "config": config | {"value.converter": converter}}
        status, body = request(f"{scheme}://ottla-connect.{release.domain}:8083/connectors", connector)
        self.assertEqual(status, 201, body)
        files = [pod.directory("data") / "out" for pod in release.pods("connect")]
        wait_for("the sink", lambda: sum(file.read_text().count("item-") for file in files if file.exists()) == 20)

        sql = f"{scheme}://ottla-sql.{release.domain}:8088"
        statements = """CREATE STREAM orders (item STRING) WITH (KAFKA_TOPIC='app-orders', VALUE_FORMAT='JSON');
            CREATE TABLE totals WITH (KAFKA_TOPIC='app-totals', VALUE_FORMAT='AVRO')
            AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item; SHOW CONNECTORS;"""
        status, body = request(
            f"{sql}/ksql", {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}}
        )
        self.assertEqual((status, "archive" in body), (200, True), body)
        # Each server has only some of the rows, and fetches the others from its peers.
        for pod in release.pods("sql"):
            url = f"{scheme}://{pod.ip.replace('.', '-')}.{release.namespace}.pod.cluster.local:8088/query"
            self.wait_for_rows(url, 20)

    def wait_for_rows(self, url: str, count: int) -> None:
        wait_for("all rows", lambda: request(url, {"ksql": "SELECT * FROM totals;"})[1].count("item-") == count)


class Plaintext(WithServers):
    @classmethod
    def setUpClass(cls) -> None:
        cls.release = release = StandInRelease("plain")
        cls.addClassCleanup(release.remove)
        cls.client = {"bootstrap.servers": f"ottla.{release.domain}:9092", "log_level": 0}
        # Argo CD runs the check before the first installation.
        check = release.helm("template", "--show-only", "templates/jobs.yaml")
        release.kubectl("apply -l app.kubernetes.io/component=check -f -", check)
        release.kubectl("wait job/ottla-check --for condition=Complete --timeout 120s")
        external = "--set=external.enabled=true,external.type=NodePort,external.allowPlaintext=true"
        servers = r"--set=sql.enabled=true,connect.enabled=true,connect.config.connector\.allowed\.paths=/var/lib/ottla"
        # On a real cluster, the third node can start long after Connect and SQL.
        pod_runner.held.add("ottla-2")
        topic = '{"apiVersion":"kafka.strimzi.io/v1","kind":"KafkaTopic","metadata":{"name":"declared"}}'
        release.helm("install", external, servers, f"--set-json=apply=[{topic}]")

        def lacks_brokers() -> bool:
            return any(
                pod.log.exists() and "REPLICATION_FACTOR" in pod.log.read_text() for pod in release.pods("connect")
            )

        wait_for("Connect's attempt to create its topics", lacks_brokers)
        pod_runner.held.clear()
        release.wait_for_rollout()

    def test_1_connect_and_sql(self) -> None:
        self.assert_connect_and_sql_work("http")
        wait_for("the declared topic", lambda: "declared" in AdminClient(self.client).list_topics(timeout=60).topics)
        for name, topic in AdminClient(self.client).list_topics(timeout=60).topics.items():
            self.assertEqual(len(topic.partitions[0].replicas), 3, name)

    def test_2_brokers_advertise_their_node_ports(self) -> None:
        admin = AdminClient(self.client | {"bootstrap.servers": f"{self.release.pods()[0].ip}:9094"})
        brokers = admin.list_topics(timeout=60).brokers
        for node in range(3):
            port = self.release.kubectl(f"get service ottla-external-{node} -o jsonpath={{.spec.ports[0].nodePort}}")
            self.assertEqual((brokers[node].host, brokers[node].port), (HOST, int(port)))

    def test_3_a_bad_configuration_stops_one_node_and_can_be_rolled_back(self) -> None:
        release = self.release
        others = release.pods()[:2]
        release.upgrade(r"config.num\.partitions=many")
        wait_for("the failed start", lambda: 1 in release.pods()[-1].exit_statuses)
        control_plane.helm("rollback", "ottla", "--namespace", release.namespace)
        release.wait_for_rollout()
        self.assertEqual(release.pods()[:2], others)
        self.assert_upgrade_refused("storage.size=1Ti", "cannot change storage.size=100Gi")

    def test_4_a_lost_volume_is_replaced(self) -> None:
        release = self.release
        release.ottla("topic create replaced --partitions 3")
        with load(self.client, "replaced"):
            release.kubectl("delete pvc/data-ottla-1 pod/ottla-1")
            release.wait_for_rollout()
        self.assertEqual(release.describe()["unhealthy"], [])

    def test_5_a_degraded_cluster_is_protected_and_stays_reachable(self) -> None:
        release = self.release
        survivor, second, third = release.pods()
        pod_runner.held.update([second.name, third.name])
        second.kill()
        wait_for("the fencing", lambda: any(broker["fenced"] for broker in release.describe()["brokers"]))
        self.assert_upgrade_refused("pod.annotations.restart=now", "broker 1 is fenced")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": survivor.name}}
        with self.assertRaisesRegex(ApiError, "disruption budget"):
            api(f"/api/v1/namespaces/plain/pods/{survivor.name}/eviction", "POST", eviction)

        third.kill()
        probe = f"http://{survivor.ip}:8080/readyz/caught-up"
        wait_for("the loss of the quorum", lambda: release.describe().get("lost_majority"))
        self.assertEqual(request(probe)[0], 200)
        wait_for("one endpoint", lambda: socket.gethostbyname_ex(f"ottla.{release.domain}")[2] == [survivor.ip])
        # Connect stays ready only if the survivor happens to coordinate its group.
        wait_for("SQL", lambda: all(pod.is_ready for pod in release.pods("sql")))
        pod_runner.held.clear()
        release.wait_for_rollout()

    def test_6_a_secured_volume_is_not_served_and_one_node_can_be_repaired(self) -> None:
        release = self.release
        broken, *others = release.pods()
        marker = broken.directory("data") / "requires-security"
        marker.touch()
        engine.podman("stop", broken.uid)
        wait_for("the failed start", lambda: "belongs to a secured cluster" in broken.log.read_text())
        release.helm("upgrade", "--reuse-values", "--no-hooks", "--set=updateStrategy=OnDelete,pod.labels.fix=new")
        release.kubectl("delete pod ottla-0")
        marker.unlink()
        wait_for("the repair", lambda: sum(pod.is_ready for pod in release.pods() if pod is not broken) == 3)
        self.assertEqual(release.pods()[1:], others)
        release.upgrade("updateStrategy=RollingUpdate")
        release.wait_for_rollout()


class Secured(WithServers):
    @classmethod
    def setUpClass(cls) -> None:
        cls.release = release = StandInRelease("secured")
        cls.addClassCleanup(release.remove)
        cls.client = SECURED_CLIENT | {"bootstrap.servers": "kafka-bootstrap.example.test:9094"}
        # Argo CD runs the check before it creates the Secrets.
        check = release.helm("template", ALL_OPTIONS, "--show-only", "templates/jobs.yaml")
        release.kubectl("apply -l app.kubernetes.io/component=check -f -", check)
        release.kubectl("wait job/ottla-check --for condition=Complete --timeout 120s")
        certificate("ca")
        release.issue_node_certificate()
        hosts = [f"ottla-connect.{release.domain}", f"ottla-sql.{release.domain}", "*.secured.pod.cluster.local"]
        release.secret("servers-tls", certificate("servers", *hosts))
        release.secret(
            "users", {"admin": PASSWORD, "alice": PASSWORD, "connect": f"{PASSWORD}\\\n", "sql": f"{PASSWORD}\r\n"}
        )
        release.secret("logins", {"users": f"admin: {PASSWORD}\n"})
        release.helm("install", ALL_OPTIONS, "--wait")
        release.wait_for_rollout()

    def test_1_voters_are_in_three_racks(self) -> None:
        cluster = self.release.describe()
        self.assertEqual(sorted(broker["rack"] for broker in cluster["brokers"]), ["zone-0", "zone-1", "zone-2"])
        self.assertEqual(cluster["cluster_id"], "4L6g3nShT-eMCtK--X86sw")

    def test_2_every_port_requires_authentication(self) -> None:
        release = self.release
        for component, ports in {
            "node": {8080, 8081, 9091, 9092, 9093, 9094},
            "connect": {8083},
            "sql": {8088},
        }.items():
            self.assertEqual(release.listening_ports(component), ports, component)
        for service, port, path in [
            ("ottla-0.ottla-nodes", 8080, "/metrics"),
            ("ottla", 8081, "/subjects"),
            ("ottla-connect", 8083, "/connectors"),
            ("ottla-connect", 8083, "/metrics"),
            ("ottla-sql", 8088, "/info"),
            ("ottla-sql", 8088, "/metrics"),
        ]:
            url = f"https://{service}.{release.domain}:{port}{path}"
            statuses = [request(url, login=login)[0] for login in [None, "admin:wrong", f"admin:{PASSWORD}"]]
            self.assertEqual(statuses, [401, 401, 200], url)
        host = f"ottla-0.ottla-nodes.{release.domain}"
        self.assertEqual(request(f"https://{host}:8080/api/topics", login=None)[0], 401)
        context = ssl.create_default_context(cafile=CA)
        for port in [9091, 9093]:
            with (
                self.assertRaisesRegex(ssl.SSLError, "CERTIFICATE_REQUIRED"),
                context.wrap_socket(socket.create_connection((host, port), 30), server_hostname=host) as stream,
            ):
                stream.recv(1)
        release.ottla("topic create private")
        for port in [9092, 9094]:
            client = self.client | {"bootstrap.servers": f"{host}:{port}"}
            self.assertIn("private", AdminClient(client).list_topics(timeout=60).topics)
            self.assertEqual(AdminClient(client | {"sasl.username": "alice"}).list_topics(timeout=60).topics, {})
            for wrong in [{"security.protocol": "SSL"}, {"sasl.password": "wrong"}]:
                with self.assertRaises(KafkaException):
                    AdminClient(client | wrong).list_topics(timeout=2)

    def test_3_connect_and_sql(self) -> None:
        self.release.ottla("acl add connect read app- --prefixed")
        self.release.ottla("acl add sql all app- --prefixed")
        self.assert_connect_and_sql_work("https")

    def test_4_a_renewed_certificate_needs_no_restart(self) -> None:
        renewed, nodes = self.release.issue_node_certificate(), self.release.pods()
        for pod in nodes:
            pod.write_volumes()
        wait_for("the renewal", lambda: all(ssl.get_server_certificate((pod.ip, 9092)) == renewed for pod in nodes))

    def test_5_scaling_and_a_rolling_update_lose_nothing(self) -> None:
        self.release.ottla("topic create load --partitions 12")
        with load(self.client, "load"):
            self.scale_up()
            self.assert_rolls(r"config.num\.partitions=2", "node")
            self.scale_down()

    def test_6_a_broker_id_is_reusable_and_a_bad_user_blocks_nothing(self) -> None:
        release = self.release
        self.assertTrue((release.pods()[0].directory("data") / "requires-security").exists())
        release.kubectl("delete pvc data-ottla-3")
        release.kubectl('patch secret users -p {"stringData":{"empty":"\\n","zoe":"secret"}}')
        release.upgrade("replicas=4")
        release.kubectl("rollout status statefulset/ottla")
        release.ottla("kafka-topics --create --topic uncordoned --replica-assignment 3:0:1")
        wait_for("the failed Job", lambda: any(pod.exit_statuses == [1] for pod in release.pods("setup")))
        self.assertIn("zoe", release.ottla("user list"))

    def scale_up(self) -> None:
        release = self.release
        voters = release.pods()
        release.upgrade("replicas=4")
        release.wait_for_rollout()
        self.assertEqual(release.pods()[:3], voters, "scaling must not restart nodes")
        release.wait_for_balancing(self.client, "load", 3)

    def scale_down(self) -> None:
        release = self.release
        self.assert_upgrade_refused("replicas=3", "ottla cluster drain 3")
        with self.assertRaisesRegex(RuntimeError, "ottla-check"):
            control_plane.helm("rollback", "ottla", "1", "--namespace", release.namespace)
        # A rejected rollback can leave the release pending. A rollback to the running revision clears that.
        control_plane.helm("rollback", "ottla", "3", "--namespace", release.namespace)
        release.drain(3)
        release.upgrade("replicas=3")
        release.wait_for_rollout()
        cluster = release.describe()
        self.assertEqual(([broker["id"] for broker in cluster["brokers"]], cluster["unhealthy"]), ([0, 1, 2], []))


if __name__ == "__main__":
    with engine.private("kubernetes"):
        control_plane.clear_logs()
        engine.build_image()
        pod_runner.create_network()
        with control_plane.running(), pod_runner.running():
            unittest.main(verbosity=2)
