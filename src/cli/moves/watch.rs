//! Waits for the moves, with a progress bar.

use kraftd::{
    failure::Outcome,
    metadata::{State, moves::progress::Progress},
    plans::remarks,
    status::text::span,
    words::bytes,
};

use super::{
    session::{Pending, Session},
    sizes::Gauge,
};

/// Waits while a drain or rebalance `runs`. If no other one does, it also waits until the throttles are removed.
pub fn watch(
    session: &mut Session,
    mut gauge: Option<Gauge>,
    runs: impl Fn(&State) -> bool,
) -> Outcome {
    session.wait("Moving", |replica| {
        let state = replica.state();
        let progress = state.progress()?;
        let is_ending = progress.draining.is_empty() && !progress.is_rebalancing;
        let notes = Vec::from_iter(progress.hindrances().map(remarks::of));
        let (part, text) = match (&mut gauge, progress.total_bytes) {
            (_, 0) => (
                progress.done as f64 / progress.total().max(1) as f64,
                progress.to_string(),
            ),
            (None, total) => (
                progress.done_bytes as f64 / total as f64,
                progress.to_string(),
            ),
            (Some(gauge), _) => in_bytes(gauge, state, progress),
        };
        (runs(state) || is_ending).then(|| Pending {
            part,
            text,
            note: (!notes.is_empty()).then(|| notes.join("\n")),
            needs_kraftd: true,
        })
    })
}

/// Returns the part that is copied, and a text for it.
fn in_bytes(gauge: &mut Gauge, state: &State, progress: Progress) -> (f64, String) {
    let (copied, total) = (gauge.copied_bytes(state, &progress), progress.total_bytes);
    let time = match total.saturating_sub(copied) {
        // Producers have written more since the plan was made.
        0 => ", catching up".to_owned(),
        left => gauge
            .ms_for(left)
            .map_or(String::new(), |ms| format!(", {} left", span(ms.max(1000)))),
    };
    let counts = Progress {
        total_bytes: 0,
        ..progress
    };
    (
        copied as f64 / total as f64,
        format!("{} of {}{time}. {counts}", bytes(copied), bytes(total)),
    )
}
