//! What a process uses.

use std::{
    fs,
    net::SocketAddr,
    process::{Command, ExitStatus, Stdio},
    sync::mpsc,
    time::{Duration, Instant},
};

use kraftd::protocol::messages::api_versions::ApiVersionsRequest;
use tokio::{task::spawn_blocking, time::sleep};

use crate::support::{client::Client, peak_resident_kib, process::run_to_end};

pub fn open_files(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/fd"))
        .expect("a running process")
        .count()
}

/// Returns the bytes of all objects that survive a full collection.
pub async fn live_heap_bytes(java_pid: u32) -> f64 {
    let mut command = Command::new("jcmd");
    command.args([&java_pid.to_string(), "GC.class_histogram"]);
    let histogram = spawn_blocking(|| run_to_end("jcmd", command))
        .await
        .expect("its output");
    histogram
        .split_whitespace()
        .last()
        .and_then(|total| total.parse().ok())
        .expect("a total")
}

/// Runs a command, and returns the peak of its resident memory in KiB, its time, and how it has ended.
pub async fn of_command(mut command: Command) -> (u64, Duration, ExitStatus) {
    let (began, mut peak_kib) = (Instant::now(), 0);
    let mut child = command.stdout(Stdio::null()).spawn().expect("starts");
    while child.try_wait().expect("a child").is_none() {
        peak_kib = peak_resident_kib(child.id()).unwrap_or(peak_kib);
        sleep(Duration::from_millis(5)).await;
    }
    (peak_kib, began.elapsed(), child.wait().expect("a child"))
}

/// Returns the longest time that a controller has needed for a trivial request during some work.
pub async fn longest_stall(controller: SocketAddr, work: impl Future<Output = ()>) -> Duration {
    let (working, done) = mpsc::channel::<()>();
    let sampler = spawn_blocking(move || {
        let (mut client, mut longest) = (
            Client::connect(controller.port()).expect("a connection"),
            Duration::ZERO,
        );
        while longest.is_zero()
            || done.recv_timeout(Duration::from_millis(1)) == Err(mpsc::RecvTimeoutError::Timeout)
        {
            let began = Instant::now();
            client
                .call(0, ApiVersionsRequest::default())
                .expect("a response");
            longest = longest.max(began.elapsed());
        }
        longest
    });
    work.await;
    drop(working);
    sampler.await.expect("its samples")
}
