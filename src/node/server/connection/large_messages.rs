//! Decodes and encodes large messages on another thread, which also does the large reads. If the network thread is
//! silent for a fraction of a second, the followers elect another leader.

use std::time::{Duration, Instant};

use tokio::{sync::Semaphore, task::spawn_blocking};

use super::end::End;

pub(crate) const LARGE_REQUEST_BYTES: usize = 256 << 10;
/// The size of a response is not known before it is encoded. But the controller needs at least this long for a large
/// one.
pub(crate) const SLOW_RESPONSE: Duration = Duration::from_millis(20);

/// Does the work for one message, and adds its time to `busy`.
pub(super) async fn timed<T: Send + 'static>(
    is_large: bool,
    busy: &mut Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, End> {
    static ONE_AT_A_TIME: Semaphore = Semaphore::const_new(1);
    let work = move || {
        let begun = Instant::now();
        (work(), begun.elapsed())
    };
    let (result, time) = if is_large {
        let _turn = ONE_AT_A_TIME.acquire().await;
        spawn_blocking(work).await.map_err(|_| End::Shutdown)?
    } else {
        work()
    };
    *busy += time;
    Ok(result)
}
