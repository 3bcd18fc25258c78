//! Lets tasks take turns if each of them needs the network thread for a while. A TLS handshake takes about a millisecond. If
//! thousands of clients connect at once, the other controllers would wait for all of these handshakes.

use std::{
    future::poll_fn,
    pin::pin,
    task::Poll::{Pending, Ready},
};

use tokio::{sync::Mutex, task::yield_now};

#[derive(Default)]
pub struct Turns(Mutex<()>);

impl Turns {
    /// Waits for a turn. Between two turns, every other task runs that has something to do.
    pub async fn next(&self) {
        let _next = self.0.lock().await;
        yield_now().await;
    }

    /// Completes `work`. Each of its steps has a turn of its own, and a step ends where `work` waits for something.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            self.next().await;
            if let Ready(done) = poll_fn(|context| Ready(work.as_mut().poll(context))).await {
                return done;
            }
            woken().await;
        }
    }
}

/// Waits until something wakes the task.
async fn woken() {
    let mut is_woken = false;
    poll_fn(|_| {
        if std::mem::replace(&mut is_woken, true) {
            Ready(())
        } else {
            Pending
        }
    })
    .await;
}
