//! Simulated hosts: each has a name, an address, a disk and tasks.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use tokio::sync::Notify;

use super::calls::{Call, Errno, Interceptor};
use super::context::Context;
use super::disk::Disk;
use super::faults::{DiskFaults, DiskOperation};
use super::network::Link;
use super::usage::Usage;
use super::world::{State, World};
use super::{executor, fs, task};
use crate::resolver::Resolver;
use crate::task::JoinHandle;

#[derive(Debug)]
pub(super) struct HostState {
    pub(super) name: String,
    /// Counts kills and power cuts. Tasks and files of an older incarnation are dead.
    pub(super) life: u64,
    pub(super) disk: Disk,
    /// Longest time for which blocking work waits for the disk.
    pub(super) disk_delay: Duration,
    /// Virtual time until which no task of the host runs.
    pub(super) paused_until_ns: u64,
    /// Virtual time before which no blocking work begins.
    pub(super) frozen_until_ns: u64,
    /// How far the wall clock of the host is ahead of virtual time.
    pub(super) clock_offset_ms: i64,
    /// SIGTERMs that [`crate::task::signal::terminate`] has not received yet.
    pub(super) terminations: Arc<Notify>,
    pub(super) usage: Usage,
    /// Name lookups of the current process.
    pub(super) resolver: Arc<Resolver>,
    /// Whether lookups of other hosts time out.
    pub(super) is_dns_down: bool,
    /// Names that resolve to the host with this index, instead of the host with that name.
    pub(super) dns_records: BTreeMap<String, usize>,
    pub(super) interceptor: Option<Interceptor>,
}

impl HostState {
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            life: 0,
            disk: Disk::default(),
            disk_delay: Duration::ZERO,
            paused_until_ns: 0,
            frozen_until_ns: 0,
            clock_offset_ms: 0,
            terminations: Arc::new(Notify::new()),
            usage: Usage::default(),
            resolver: Arc::default(),
            is_dns_down: false,
            dns_records: BTreeMap::new(),
            interceptor: None,
        }
    }
}

/// Address of the host with an index.
pub(super) fn address_of(index: usize) -> IpAddr {
    let last = u8::try_from(index + 1).expect("a simulation has few hosts");
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, last))
}

/// A host of the running simulation. Scenarios run on the host `main`.
#[derive(Clone, Debug)]
pub struct Host {
    world: Arc<World>,
    index: usize,
}

/// The host with a name. Creates it with an empty disk if it is missing.
#[must_use]
pub fn host(name: &str) -> Host {
    let world = Context::current().world;
    let index = {
        let hosts = &mut world.state.lock().hosts;
        hosts.iter().position(|host| host.name == name).unwrap_or_else(|| {
            hosts.push(HostState::new(name));
            hosts.len() - 1
        })
    };
    Host { world, index }
}

impl Host {
    /// Address of the host; its name resolves to it.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        address_of(self.index)
    }

    /// Sets the wall clock of this host forward, or back for a negative step. File times are not affected.
    pub fn step_clock(&self, step_ms: i64) {
        self.world.state.lock().hosts[self.index].clock_offset_ms += step_ms;
    }

    /// Makes lookups of other hosts on this host time out, or succeed again.
    #[doc(hidden)]
    pub fn set_dns_down(&self, is_down: bool) {
        self.world.state.lock().hosts[self.index].is_dns_down = is_down;
    }

    /// Makes `name` resolve to `target` on this host, as a stale DNS record does.
    #[doc(hidden)]
    pub fn set_dns_record(&self, name: &str, target: &Self) {
        self.world.state.lock().hosts[self.index].dns_records.insert(name.to_owned(), target.index);
    }

    /// What this host has done so far.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.world.state.lock().hosts[self.index].usage
    }

    /// Starts a task on this host, like [`crate::task::spawn`] on the current one.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        JoinHandle::simulated(task::spawn_on(&self.world, self.index, name, future))
    }

    /// Runs a function in the context of this host, for example to inspect its disk. It must not wait.
    pub fn enter<T>(&self, act: impl FnOnce() -> T) -> T {
        let _entered = Context::of_host(&self.world, self.index).enter();
        act()
    }

    /// Sends SIGTERM: [`crate::task::signal::terminate`] returns on this host.
    pub fn terminate(&self) {
        let terminations = Arc::clone(&self.world.state.lock().hosts[self.index].terminations);
        terminations.notify_one();
    }

    /// Ends the process as `kill -9` does: tasks and threads end, and connections close after the sent data. The disk
    /// keeps all written data.
    pub fn kill(&self) {
        self.end("kill", |state, host| {
            state.hosts[host].disk.forget_handles();
            Vec::new()
        });
    }

    /// Cuts the power: tasks and threads end, and connections are reset. The disk keeps synced data; each other write
    /// and name is kept, dropped or torn.
    pub fn power_cut(&self) {
        self.end("power cut", |state, host| {
            state.hosts[host].disk.power_cut(&mut state.rng);
            state.network.end_host(host)
        });
    }

    fn end(&self, what: &str, act: impl FnOnce(&mut State, usize) -> Vec<Waker>) {
        // Stop disk and network first: destructors of the ended tasks must not write.
        let wakers = {
            let state = &mut *self.world.state.lock();
            state.note(format_args!("{what} of host {}", self.index));
            let host = &mut state.hosts[self.index];
            host.life += 1;
            host.resolver = Arc::default();
            host.terminations = Arc::new(Notify::new());
            act(state, self.index)
        };
        wakers.into_iter().for_each(Waker::wake);
        executor::end_host(&self.world, self.index);
        // Close connections without an owner, such as those that were never accepted.
        let wakers = self.world.state.lock().network.end_host(self.index);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Makes disk operations fail at random from now on.
    pub fn set_disk_faults(&self, faults: DiskFaults) {
        self.world.state.lock().hosts[self.index].disk.faults.set(faults, None);
    }

    /// Makes operations in one directory fail at random, as if it were on a failing device of its own.
    pub fn set_disk_faults_below(&self, dir: impl AsRef<Path>, faults: DiskFaults) {
        self.world.state.lock().hosts[self.index].disk.faults.set(faults, Some(dir.as_ref()));
    }

    /// Makes the `nth` (from 1) operation of a type fail once.
    pub fn fail_disk_at(&self, operation: DiskOperation, nth: u64) {
        self.world.state.lock().hosts[self.index].disk.faults.fail_at(operation, nth);
    }

    /// Passes each [call](super::calls) of this host to `decide`, which returns the error of one that must fail.
    #[doc(hidden)]
    pub fn intercept_calls(&self, decide: impl FnMut(Call<'_>) -> Option<Errno> + Send + 'static) {
        self.world.state.lock().hosts[self.index].interceptor = Some(Interceptor(Box::new(decide)));
    }

    /// Lets the next files that are opened or created fail for want of a file descriptor.
    pub fn refuse_files(&self, count: u64) {
        self.world.state.lock().hosts[self.index].disk.faults.refuse_files(count);
    }

    /// Replaces bytes of a file from `offset` on, as bit rot does: no process wrote them, so a power cut does not
    /// restore the old ones. The length stays the same.
    ///
    /// # Errors
    /// If the file is missing.
    pub fn rot_file(&self, path: impl AsRef<Path>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.enter(|| fs::rot(path.as_ref(), offset, bytes))
    }

    /// Makes each read of a file that includes `position` fail with ENODATA. `None` ends that.
    ///
    /// # Errors
    /// If the file is missing.
    #[doc(hidden)]
    pub fn set_bad_sector(&self, path: impl AsRef<Path>, position: Option<u64>) -> io::Result<()> {
        self.enter(|| fs::set_bad_sector(path.as_ref(), position))
    }

    /// Makes reads through the page cache return `byte` at `position`, whatever the medium has, until the file is
    /// evicted.
    ///
    /// # Errors
    /// If the file is missing.
    #[doc(hidden)]
    pub fn set_cached_byte(&self, path: impl AsRef<Path>, position: u64, byte: u8) -> io::Result<()> {
        self.enter(|| fs::set_cached_byte(path.as_ref(), position, byte))
    }

    /// Slows the disk down: work of [`crate::task::blocking`], such as a sync, waits for a random time up to `longest`
    /// before it begins. Other tasks of the host continue meanwhile.
    pub fn set_disk_delay(&self, longest: Duration) {
        self.world.state.lock().hosts[self.index].disk_delay = longest;
    }

    /// Suspends all tasks of the host for some time, as SIGSTOP does. Its sockets still receive data.
    #[doc(hidden)]
    pub fn pause(&self, duration: Duration) {
        let state = &mut *self.world.state.lock();
        state.hosts[self.index].paused_until_ns = state.now_ns + duration.as_nanos() as u64;
    }

    /// Delays all work of [`crate::task::blocking`] until `duration` has passed, as a frozen file system does.
    /// Unlike with [`Self::hang_disk`], a sync has no effect before that, so a power cut still loses its data.
    #[doc(hidden)]
    pub fn freeze_disk(&self, duration: Duration) {
        let state = &mut *self.world.state.lock();
        state.hosts[self.index].frozen_until_ns = state.now_ns + duration.as_nanos() as u64;
    }

    /// Lets the device of one directory hang for some time. Blocking work, threads and [`crate::task::holding`] wait if
    /// they write there. Other writes only reach the page cache, and return.
    #[doc(hidden)]
    pub fn hang_disk(&self, dir: impl AsRef<Path>, duration: Duration) {
        let state = &mut *self.world.state.lock();
        let until_ns = state.now_ns + duration.as_nanos() as u64;
        state.hosts[self.index].disk.faults.hung = Some((dir.as_ref().to_owned(), until_ns));
    }

    /// Fills the device of a top-level directory, as another process would, until `available` bytes are left. `None`
    /// frees that space.
    #[doc(hidden)]
    pub fn fill_disk(&self, dir: &str, available: Option<u64>) {
        self.world.state.lock().hosts[self.index].disk.fill(dir, available);
    }

    /// Makes the creation of files below a directory fail with ENOSPC, although space is free. `None` ends that.
    #[doc(hidden)]
    pub fn exhaust_inodes(&self, dir: Option<&str>) {
        self.world.state.lock().hosts[self.index].disk.without_inodes = dir.map(str::to_owned);
    }

    /// Makes the preallocation of space succeed without effect, as on ZFS.
    #[doc(hidden)]
    pub fn ignore_preallocation(&self) {
        self.world.state.lock().hosts[self.index].disk.ignores_preallocation = true;
    }

    /// Resets the connections of `from` to a port of this host and refuses new ones, as a proxy that is down does.
    /// `is_refused: false` accepts them again.
    #[doc(hidden)]
    pub fn set_refused(&self, from: &Self, port: u16, is_refused: bool) {
        let wakers = self.world.state.lock().network.set_refused((from.index, self.index, port), is_refused);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Delays what this host sends to another on the connections that are open now, as TCP retransmissions do. New
    /// connections work, so a request can arrive after its retry.
    #[doc(hidden)]
    pub fn delay_connections(&self, to: &Self, duration: Duration) {
        let state = &mut *self.world.state.lock();
        state.network.delay_connections(self.index, to.index, state.now_ns + duration.as_nanos() as u64);
    }

    /// Sets the capacity of the disk in bytes of file content. Writes beyond it fail with ENOSPC.
    pub fn set_disk_capacity(&self, bytes: u64) {
        self.world.state.lock().hosts[self.index].disk.capacity = bytes;
    }

    /// Sets the properties of the link to another host.
    pub fn set_link(&self, to: &Self, link: Link) {
        let wakers = {
            let state = &mut *self.world.state.lock();
            state.network.set_link(self.index, to.index, link, state.now_ns)
        };
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Cuts the link in both directions. Data in flight and later data waits for [`Host::heal`].
    pub fn partition(&self, other: &Self) {
        self.set_link(other, Link { cut: true, ..Link::default() });
        other.set_link(self, Link { cut: true, ..Link::default() });
    }

    /// Restores the link in both directions.
    pub fn heal(&self, other: &Self) {
        self.set_link(other, Link::default());
        other.set_link(self, Link::default());
    }
}
