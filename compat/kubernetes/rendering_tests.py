"""Values without dedicated controllers and additional volumes render the same bytes as before these features.

A change of a Pod template restarts the Pods of every release. If that is intended, update the digests.
"""

import hashlib
import re
import shutil
import tempfile
import unittest
from pathlib import Path

from control_plane import CHART, LOGS, helm
from stand_in import ALL_OPTIONS

EXTERNAL = "--set=external.enabled=true,external.type=NodePort,external.allowPlaintext=true"
TOPIC = '{"apiVersion":"kafka.strimzi.io/v1","kind":"KafkaTopic","metadata":{"name":"declared"}}'
# The flags of `helm template`, and the start of the SHA-256 digest of its output.
RENDERINGS = {
    "defaults": ([], "ec663bf97ec56baa"),
    "single": (["--set=replicas=1,fullnameOverride=kafka,antiAffinity=false"], "2a449cd90efb4f74"),
    "large": (
        ["--set=replicas=7,storage.className=fast,updateStrategy=OnDelete,upgradeCheck=false"],
        "d9697a8f0993b84c",
    ),
    "servers": ([EXTERNAL, "--set=connect.enabled=true,sql.enabled=true"], "a3fc38c443bf36f3"),
    "declared": ([f"--set-json=apply=[{TOPIC}]", "--set=schemaRegistry.enabled=false"], "eeb245278908a364"),
    "secured": ([ALL_OPTIONS], "6fc0952e3facccbe"),
    "zones": ([ALL_OPTIONS, "--set=rack.spreadVoters=false,pod.affinity.podAffinity.a=b"], "701acc38e44a4b6c"),
}


def copy_without_releases(source: Path, chart: Path) -> None:
    """Copies a chart with fixed versions, alerts and dashboard, because those change with every release."""
    shutil.copytree(source, chart)
    description = chart / "Chart.yaml"
    description.write_text(re.sub(r"(?m)^(version|appVersion): .*", r"\1: 0.4.0", description.read_text()))
    (chart / "files/alerts.yml").write_text("groups: [{name: a, rules: [{alert: A, expr: up == 0, labels: {a: b}}]}]")
    (chart / "files/dashboard.json").write_text("{}")


def render(chart: Path, flags: list[str]) -> tuple[str, str]:
    """Returns the manifests and their digest."""
    rendered = helm("template", "ottla", chart, "--namespace=kafka", "--set=image.repository=ottla", *flags)
    return rendered, hashlib.sha256(rendered.encode()).hexdigest()[:16]


class EarlierValues(unittest.TestCase):
    def setUp(self) -> None:
        self.chart = Path(self.enterContext(tempfile.TemporaryDirectory()), "ottla")
        copy_without_releases(CHART, self.chart)

    def assert_unchanged(self, *more_flags: str) -> None:
        for name, (flags, expected) in RENDERINGS.items():
            with self.subTest(name):
                rendered, digest = render(self.chart, [*flags, *more_flags, "--set=networkPolicy.enabled=false"])
                output = LOGS / f"rendered-{name}.yaml"
                output.write_text(rendered)
                self.assertEqual(digest, expected, f"compare {output} with the output of the earlier chart")

    def test_with_the_new_defaults(self) -> None:
        self.assert_unchanged()

    def test_without_the_new_defaults(self) -> None:
        """`helm upgrade --reuse-values` keeps the defaults of the installed chart."""
        self.assert_unchanged("--set=controllers=null,storage.additionalVolumes=null")


class NetworkPolicy(unittest.TestCase):
    def rules(self, *flags: str) -> list[str]:
        """The ingress rules, without comments."""
        rendered, _ = render(CHART, [*flags, "--show-only=templates/network-policy.yaml"])
        return re.sub("#.*", "", rendered).split("- ports: ")[1:]

    def test_only_the_release_reaches_the_controllers(self) -> None:
        for flags in [[], ["--set=controllers.enabled=true"], [ALL_OPTIONS]]:
            with self.subTest(flags):
                internal, clients = self.rules("--set=networkPolicy.clients=any", *flags)
                self.assertIn("{port: 9093}", internal)
                self.assertIn('"app.kubernetes.io/instance":"ottla"', internal)
                ranges = re.findall(r"\{port: (\d+)(?:, endPort: (\d+))?}", clients)
                ports = {port for first, last in ranges for port in range(int(first), int(last or first) + 1)}
                self.assertEqual(set(range(1, 65536)) - ports, {9091, 9093})
                self.assertNotIn("from:", clients)

    def test_a_rendering_without_a_cluster_opens_nothing_by_default(self) -> None:
        for flags in [[], ["--set=networkPolicy=null"]]:
            with self.subTest(flags), self.assertRaisesRegex(RuntimeError, "set networkPolicy.clients"):
                self.rules(*flags)

    def test_clients_can_be_restricted(self) -> None:
        _, clients = self.rules('--set-json=networkPolicy.clients=[{"podSelector":{}}]')
        self.assertIn('from: [{"podSelector":{}}]', clients)
