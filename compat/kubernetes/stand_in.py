"""A release whose Pods run in `pod_runner`, and the base class of the tests that share one."""

import re
import unittest
from pathlib import Path

import engine
import pod_runner
from control_plane import Json
from pod_runner import Pod
from release import TIMEOUT_SECONDS, Release

ALL_OPTIONS = f"--values={Path(__file__).with_name('secured.yaml')}"


class StandInRelease(Release):
    def helm(self, verb: str, *flags: str) -> str:
        # Names resolve without a cache, so Pods need not wait for it.
        return super().helm(verb, "--set=readinessDelaySeconds=3", *flags)

    def pods(self, component: str = "node") -> list[Pod]:
        own = [pod for pod in list(pod_runner.pods.values()) if pod.namespace == self.namespace]
        own = [pod for pod in own if pod.manifest["metadata"]["labels"]["app.kubernetes.io/component"] == component]
        return sorted(own, key=lambda pod: pod.name)

    def execute(self, pod: str, *command: str) -> str:
        uid = self.kubectl(f"get pod {pod} -o jsonpath={{.metadata.uid}}")
        return engine.podman("exec", uid, *command)

    def listening_ports(self, component: str) -> set[int]:
        sockets = self.execute(self.pods(component)[0].name, "bash", "-c", "cat /proc/net/tcp*")
        return {int(port, 16) for port in re.findall(r": (?!0100007F)\w+:(\w+) \w+:0000 0A", sockets)}

    def remove(self) -> None:
        pod_runner.held.clear()
        self.kubectl("delete statefulsets,deployments,jobs --all")
        for pod in list(pod_runner.pods.values()):
            pod.kill()
        engine.wait_for("the removal of all Pods", lambda: not pod_runner.pods)


class Installed(unittest.TestCase):
    """The tests of a subclass share one cluster, and run in the order of their names."""

    release: StandInRelease
    client: Json

    def assert_upgrade_refused(self, values: str, reason: str) -> None:
        generation = "get statefulset ottla -o jsonpath={.metadata.generation}"
        before = self.release.kubectl(generation)
        with self.assertRaisesRegex(RuntimeError, "pre-upgrade hooks failed"):
            self.release.upgrade(values)
        self.assertIn(reason, "".join(pod.log.read_text() for pod in self.release.pods("check")))
        self.assertEqual(self.release.kubectl(generation), before)

    def assert_rolls(self, values: str, *components: str) -> None:
        """The upgrade must replace the Pods of each component one at a time, after a graceful shutdown."""
        release = self.release
        old = {component: release.pods(component) for component in components}
        release.upgrade(values)

        def is_replaced(component: str) -> bool:
            ready = [pod for pod in release.pods(component) if pod.is_ready]
            self.assertGreaterEqual(len(ready), len(old[component]) - 1, "two nodes are down")
            return len(set(ready) - set(old[component])) == len(old[component])

        engine.wait_for("the rolling update", lambda: all([is_replaced(each) for each in old]), TIMEOUT_SECONDS)
        release.wait_for_rollout()
        self.assertEqual({pod.exit_statuses[-1] for pods in old.values() for pod in pods}, {0})
