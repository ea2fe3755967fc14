//! The [`watch`](crate::watch) channel of a debug build. Only the two methods of a receiver that wait differ from
//! tokio's, and only in a simulated run.

use std::future::Future;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, Wake, Waker};

use tokio::sync::Notify;
use tokio::sync::watch::error::RecvError;
use tokio::sync::watch::{self, Ref};

/// The waiting receivers of a channel. Tokio knows only this one waker for all of them, so its order has no effect.
#[derive(Debug, Default)]
struct Waiters(Notify);

impl Wake for Waiters {
    fn wake(self: Arc<Self>) {
        self.0.notify_waiters();
    }
}

impl Waiters {
    async fn wait<F: Future>(self: &Arc<Self>, future: F) -> F::Output {
        let (mut future, waker) = (pin!(future), Waker::from(Arc::clone(self)));
        loop {
            let woken = self.0.notified();
            if let Poll::Ready(output) = future.as_mut().poll(&mut TaskContext::from_waker(&waker)) {
                return output;
            }
            woken.await;
        }
    }
}

/// As [`watch::channel`].
pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let sender = Sender::new(value);
    let receiver = sender.subscribe();
    (sender, receiver)
}

/// As [`watch::Sender`].
#[derive(Debug, Default)]
pub struct Sender<T>(watch::Sender<T>, Arc<Waiters>);

impl<T> Sender<T> {
    /// As [`watch::Sender::new`].
    pub fn new(value: T) -> Self {
        Self(watch::Sender::new(value), Arc::default())
    }

    /// As [`watch::Sender::subscribe`].
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver(self.0.subscribe(), Arc::clone(&self.1))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), Arc::clone(&self.1))
    }
}

impl<T> Deref for Sender<T> {
    type Target = watch::Sender<T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// As [`watch::Receiver`].
#[derive(Debug)]
pub struct Receiver<T>(watch::Receiver<T>, Arc<Waiters>);

impl<T> Receiver<T> {
    /// As [`watch::Receiver::changed`].
    pub async fn changed(&mut self) -> Result<(), RecvError> {
        if super::is_running() { Box::pin(self.1.wait(self.0.changed())).await } else { self.0.changed().await }
    }

    /// As [`watch::Receiver::wait_for`].
    pub async fn wait_for(&mut self, holds: impl FnMut(&T) -> bool) -> Result<Ref<'_, T>, RecvError> {
        if super::is_running() {
            Box::pin(self.1.wait(self.0.wait_for(holds))).await
        } else {
            self.0.wait_for(holds).await
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), Arc::clone(&self.1))
    }
}

impl<T> Deref for Receiver<T> {
    type Target = watch::Receiver<T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T> DerefMut for Receiver<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
