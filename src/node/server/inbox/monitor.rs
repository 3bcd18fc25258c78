//! A mutex with a condition variable. It is a trait so that a test can run the inbox under loom.

use std::{
    ops::DerefMut,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub trait Monitor<T> {
    type Guard<'a>: DerefMut<Target = T>
    where
        Self: 'a;

    fn lock(&self) -> Self::Guard<'_>;

    /// Releases the lock until another thread notifies this one, or the timeout has passed.
    fn wait<'a>(&'a self, guard: Self::Guard<'a>, timeout: Option<Duration>) -> Self::Guard<'a>;

    fn notify_one(&self);
}

#[derive(Default)]
pub struct StdMonitor<T> {
    value: Mutex<T>,
    changed: Condvar,
}

impl<T> Monitor<T> for StdMonitor<T> {
    type Guard<'a>
        = MutexGuard<'a, T>
    where
        T: 'a;

    fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<'a>(
        &'a self,
        guard: MutexGuard<'a, T>,
        timeout: Option<Duration>,
    ) -> MutexGuard<'a, T> {
        match timeout {
            None => self
                .changed
                .wait(guard)
                .unwrap_or_else(PoisonError::into_inner),
            Some(timeout) => {
                let woken = self.changed.wait_timeout(guard, timeout);
                woken.unwrap_or_else(PoisonError::into_inner).0
            }
        }
    }

    fn notify_one(&self) {
        self.changed.notify_one();
    }
}
