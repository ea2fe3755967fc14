"""XFS on a loop device whose requests take as long as those of a block volume or a hard disk."""

import os
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from launcher import run

from hardware.lab import Lab, check, emulator, require
from link import wait_until


class Model(NamedTuple):
    """The first fields of `struct control` in slow_disk.c, in seconds."""

    latency: float = 0
    per_request: float = 0
    per_seek: float = 0
    per_byte: float = 0


NO_DELAY = Model()
VOLUME = Model(latency=0.001, per_request=1 / 3000, per_byte=1 / 125e6)
HARD_DISK = Model(per_seek=0.005, per_byte=1 / 180e6)
MODEL = struct.Struct("4d")
BUSY = struct.Struct("d")
IMAGE_BYTES = 32 << 30
QUEUE_SETTINGS = {"max_sectors_kb": "256", "read_ahead_kb": "128"}


class Counters(NamedTuple):
    reads: float
    read_bytes: float
    writes: float
    busy_seconds: float

    def since(self, earlier: Counters) -> Counters:
        return Counters(*(now - then for now, then in zip(self, earlier, strict=True)))


class Disk:
    """Has no delay until `emulate` is called."""

    def __init__(self, lab: Lab, name: str = "disk") -> None:
        require("mkfs.xfs", "losetup")
        check(Path("/dev/fuse").exists(), "the kernel has no FUSE (/dev/fuse)")
        self.path = lab.directory / name
        image, slow_image = self.path.with_suffix(".image"), self.path.with_suffix(".fuse")
        self.path.mkdir()
        slow_image.touch()
        image.touch()
        os.truncate(image, IMAGE_BYTES)
        run("mkfs.xfs", "-q", image)

        control, self.control = lab.shared_memory(f"{name}.control", MODEL.size + BUSY.size)
        lab.spawn(name, [emulator("slow_disk", "fuse3"), image, control, slow_image])
        wait_until("the FUSE file", lambda: slow_image.stat().st_size > 0)
        lab.cleanup.callback(run, "umount", "--lazy", slow_image)

        self.device = Path(run("losetup", "--find", "--show", "--direct-io=on", slow_image).strip())
        lab.cleanup.callback(run, "losetup", "--detach", self.device)
        self.sysfs = Path("/sys/block") / self.device.name
        for setting, value in QUEUE_SETTINGS.items():
            file = self.sysfs / "queue" / setting
            lab.cleanup.callback(file.write_text, file.read_text())
            file.write_text(value)

        self.mount()
        lab.cleanup.callback(run, "umount", self.path)
        lab.cleanup.callback(self.emulate, NO_DELAY)

    def mount(self) -> None:
        run("mount", "-o", "noatime", self.device, self.path)

    def emulate(self, model: Model) -> None:
        MODEL.pack_into(self.control, 0, *model)

    def remount(self, model: Model) -> None:
        """Empties the caches of the file system, and then applies the model."""
        self.emulate(NO_DELAY)
        run("umount", self.path)
        self.mount()
        self.emulate(model)

    def sync(self) -> None:
        run("sync", "--file-system", self.path)

    def counters(self) -> Counters:
        fields = [int(field) for field in (self.sysfs / "stat").read_text().split()]
        return Counters(fields[0], fields[2] * 512, fields[4], BUSY.unpack_from(self.control, MODEL.size)[0])


def evict(files: Iterable[Path]) -> None:
    """Removes files from the page cache."""
    for path in files:
        with path.open("rb") as file:
            os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
