//! The times that the disk took to sync the log. The log engine measures them itself.

#[derive(Clone)]
pub(crate) struct Syncs {
    /// Each upper bound in seconds, with the number of syncs up to it.
    pub buckets: Vec<(f64, u64)>,
    /// The time of all syncs together.
    pub seconds: f64,
    pub count: u64,
}

impl Syncs {
    /// Returns `None` before the first sync.
    pub(super) fn read() -> Option<Syncs> {
        const MEASURED: &str = "raft_engine_sync_log_duration_seconds";
        let mut all = prometheus::gather().into_iter();
        let family = all.find(|family| family.get_name() == MEASURED)?;
        let syncs = family.get_metric().first()?.get_histogram();
        let buckets = syncs.get_bucket().iter();
        Some(Syncs {
            buckets: buckets
                .map(|it| (it.get_upper_bound(), it.get_cumulative_count()))
                .collect(),
            seconds: syncs.get_sample_sum(),
            count: syncs.get_sample_count(),
        })
    }
}
