//! Runs the ready tasks one at a time, in random order; if none is ready, advances to the next timer.
//!
//! [`block_on`] is the main loop, and it nests: a task that blocks (for example to join a thread) runs the other tasks
//! meanwhile. The future of a task is removed while it is polled, so that it is not polled twice.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, Wake, Waker};

use parking_lot::Mutex;

use super::MAX_STEPS;
use super::context::Context;
use super::world::World;

pub(super) type BoxFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(super) struct Task {
    pub(super) name: &'static str,
    pub(super) host: usize,
    pub(super) life: u64,
    /// The future; `None` while it is polled.
    pub(super) future: Option<BoxFuture>,
    pub(super) aborted: bool,
    /// Virtual time until which the task waits for a hung device.
    resumes_ns: u64,
}

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} on host {}", self.name, self.host)
    }
}

/// Tasks to run next, ascending. Separate from the state, since wakers are called from everywhere.
#[derive(Debug, Default)]
pub(super) struct Ready(Mutex<Vec<u64>>);

impl Ready {
    pub(super) fn push(&self, task: u64) {
        let mut ready = self.0.lock();
        if let Err(at) = ready.binary_search(&task) {
            ready.insert(at, task);
        }
    }
}

struct TaskWaker {
    task: u64,
    ready: Arc<Ready>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.ready.push(self.task);
    }
}

/// Adds a ready task to a host.
pub(super) fn add(world: &World, name: &'static str, host: usize, future: BoxFuture) -> u64 {
    let state = &mut *world.state.lock();
    let task = state.next_task;
    state.next_task += 1;
    let life = state.hosts[host].life;
    state.tasks.insert(task, Task { name, host, life, future: Some(future), aborted: false, resumes_ns: 0 });
    state.note(format_args!("spawn {task} {name} on {host}"));
    world.ready.push(task);
    task
}

/// Marks a task to be dropped.
pub(super) fn abort(world: &World, task: u64) {
    if let Some(task) = world.state.lock().tasks.get_mut(&task) {
        task.aborted = true;
    }
    world.ready.push(task);
}

/// Runs all tasks until `future` is done. Returns `None` only on a thread that is being killed.
pub(super) fn block_on<F: Future>(future: F) -> Option<F::Output> {
    let context = Context::current();
    if let Some(baton) = &context.baton {
        return baton.block_on(future);
    }
    let mut future = pin!(future);
    let woken = Arc::new(Flag(Mutex::new(true)));
    let waker = Waker::from(Arc::clone(&woken));
    loop {
        if std::mem::take(&mut *woken.0.lock())
            && let Poll::Ready(output) = future.as_mut().poll(&mut TaskContext::from_waker(&waker))
        {
            return Some(output);
        }
        if *woken.0.lock() {
            continue;
        }
        if !step(&context.world) && !*woken.0.lock() {
            let waiting = format!("{:?}", context.world.state.lock().tasks.values().collect::<Vec<_>>());
            panic!("no task is runnable; waiting: {waiting}");
        }
    }
}

struct Flag(Mutex<bool>);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        *self.0.lock() = true;
    }
}

/// Fires expired timers, then polls one ready task or advances the clock. Returns false if there is nothing to do.
fn step(world: &Arc<World>) -> bool {
    let has_fired = fire_timers(world);
    let Some(task) = choose(world) else {
        // The future of `block_on` is not a task, and must run before the clock advances.
        if has_fired {
            return true;
        }
        let next = world.state.lock().timers.first_key_value().map(|((at, _), _)| *at);
        if let Some(at) = next {
            let state = &mut *world.state.lock();
            state.now_ns = state.now_ns.max(at);
        }
        return next.is_some();
    };
    poll_task(world, task);
    true
}

/// Returns whether a timer has expired.
fn fire_timers(world: &World) -> bool {
    let mut due = Vec::new();
    {
        let state = &mut *world.state.lock();
        while let Some(entry) = state.timers.first_entry()
            && entry.key().0 <= state.now_ns
        {
            due.push(entry.remove());
        }
    }
    let has_fired = !due.is_empty();
    due.into_iter().for_each(Waker::wake);
    has_fired
}

fn choose(world: &World) -> Option<u64> {
    let state = &mut *world.state.lock();
    let ready = &mut *world.ready.0.lock();
    if ready.is_empty() {
        return None;
    }
    Some(ready.remove(state.rng.index(ready.len())))
}

/// Virtual duration of a step, so that time passes even in a loop that never waits.
const STEP_NS: u64 = 1_000;

fn poll_task(world: &Arc<World>, id: u64) {
    let waker = Waker::from(Arc::new(TaskWaker { task: id, ready: Arc::clone(&world.ready) }));
    let (mut future, context, aborted, (caller, outer)) = {
        let state = &mut *world.state.lock();
        let Some(task) = state.tasks.get_mut(&id) else { return };
        let resumes_ns = state.hosts[task.host].paused_until_ns.max(task.resumes_ns);
        if state.now_ns < resumes_ns {
            state.next_timer += 1;
            state.timers.insert((resumes_ns, state.next_timer), waker);
            return;
        }
        let Some(future) = task.future.take() else {
            state.woken_meanwhile.insert(id);
            return;
        };
        let (name, aborted) = (task.name, task.aborted);
        let context = Context { world: Arc::clone(world), host: task.host, life: task.life, baton: None };
        state.steps += 1;
        assert!(state.steps < MAX_STEPS, "the run has taken {MAX_STEPS} steps; last was {name}");
        state.spend_ns(STEP_NS);
        state.note(format_args!("run {id} {name}"));
        state.hosts[context.host].usage.polls += 1;
        let caller = state.switch_to(context.host);
        let outer = state.running.replace((name, context.host));
        (future, context, aborted, (caller, outer))
    };

    let _entered = context.enter();
    let done = aborted || future.as_mut().poll(&mut TaskContext::from_waker(&waker)).is_ready();

    let finished = {
        let state = &mut *world.state.lock();
        state.switch_to(caller);
        state.running = outer;
        let woken = state.woken_meanwhile.remove(&id);
        let resumes_ns = std::mem::take(&mut state.task_resumes_ns);
        match state.tasks.get_mut(&id) {
            Some(task) if !done && !task.aborted => {
                (task.future, task.resumes_ns) = (Some(future), resumes_ns);
                if woken {
                    world.ready.push(id);
                }
                None
            }
            _ => {
                state.tasks.remove(&id);
                Some(future)
            }
        }
    };
    drop(finished);
}

/// Ends the tasks and threads of a host. A task that is being polled ends when it waits next.
pub(super) fn end_host(world: &Arc<World>, host: usize) {
    end_tasks(world, |task| task.host == host);
}

/// Ends all tasks and threads.
pub(super) fn end_everything(world: &Arc<World>) {
    end_tasks(world, |_| true);
}

fn end_tasks(world: &Arc<World>, doomed: impl Fn(&Task) -> bool) {
    // Tasks that destructors spawn get higher ids.
    let mut from = 0;
    loop {
        let next = {
            let state = &mut *world.state.lock();
            // A task that is being polled is only marked as aborted.
            let alive = |task: &Task| task.future.is_some() || !task.aborted;
            let next = state.tasks.range(from..).find(|(_, task)| alive(task) && doomed(task)).map(|(id, _)| *id);
            next.and_then(|id| {
                from = id;
                let task = state.tasks.get_mut(&id)?;
                task.aborted = true;
                let context = Context { world: Arc::clone(world), host: task.host, life: task.life, baton: None };
                let future = task.future.take();
                if future.is_some() {
                    state.tasks.remove(&id);
                }
                Some((future, context))
            })
        };
        let Some((future, context)) = next else { return };
        // Drop the task in the context of its host: destructors may call env.
        let _entered = context.enter();
        drop(future);
    }
}
