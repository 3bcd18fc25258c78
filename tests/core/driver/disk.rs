//! The order in which [`Disk`] does its jobs: group commit, reads between writes, and saving the acknowledged end.

use bytes::Bytes;
use kraftd::{
    driver::{Disk, Done, MAX_UNSYNCED_BYTES, Task, with_records},
    protocol::{
        Epoch, NodeId, Offset,
        messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData},
        record_batch::RecordBatch,
        records::{MetadataRecord, PartitionRecord},
    },
    raft::{DiskJob, Token},
    stored::QuorumState,
    time::Time,
};
use testing::memory_log::MemoryLog;

const NOW: Time = Time(1_000_000);

fn disk() -> Disk<MemoryLog> {
    Disk::new(MemoryLog::default(), |_, _| unreachable!(), NOW)
}

fn append(offset: i64, bytes: usize) -> DiskJob {
    let record = MetadataRecord::from(PartitionRecord {
        replicas: vec![NodeId(1); bytes / size_of::<NodeId>()],
        ..Default::default()
    });
    let batch = RecordBatch::of_records(Offset(offset), Epoch(1), 0, [(&record, 0)]);
    DiskJob::Append(batch.expect("a batch"))
}

fn read() -> DiskJob {
    DiskJob::ReplyFetch {
        token: Token(1),
        response: FetchResponse {
            responses: vec![FetchableTopicResponse {
                partitions: vec![PartitionData::default()],
                ..Default::default()
            }],
            ..Default::default()
        },
        from: Offset(0),
        end: Offset(i64::MAX),
        max_bytes: 1,
    }
}

/// Runs the next task, and returns its name.
fn step(disk: &mut Disk<MemoryLog>, now: Time) -> &'static str {
    let Some(task) = disk.next(now) else {
        return "rests";
    };
    let name = match &task {
        Task::Job(DiskJob::Append(_)) => "appends",
        Task::Job(DiskJob::ReplyFetch { .. }) => "reads",
        Task::Job(_) => "saves",
        Task::Sync => "syncs",
        Task::SaveAcknowledged => "acknowledges",
    };
    disk.run(task).expect("a disk in memory");
    name
}

fn steps(disk: &mut Disk<MemoryLog>, now: Time) -> Vec<&'static str> {
    let steps = std::iter::from_fn(|| Some(step(disk, now)).filter(|step| *step != "rests"));
    steps.collect()
}

#[test]
fn pending_batches_share_a_sync() {
    let mut disk = disk();
    (0..3).for_each(|offset| disk.push(append(offset, 1)));
    disk.push(DiskJob::SaveQuorumState(QuorumState::default()));
    disk.push(append(3, 1));
    let all = ["appends", "appends", "appends", "saves", "appends", "syncs"];
    assert_eq!(steps(&mut disk, NOW), all);
    assert_eq!(disk.log.synced_end(), Offset(4));
}

#[test]
fn a_noted_leader_is_saved_later_unless_a_newer_state_is() {
    let state = |epoch| QuorumState {
        epoch: Epoch(epoch),
        leader: Some(NodeId(1)),
        ..Default::default()
    };
    let mut disk = disk();
    disk.push(DiskJob::NoteLeader(state(1)));
    steps(&mut disk, NOW);
    assert_eq!(disk.log.saved_quorum_state().leader, None);
    steps(&mut disk, NOW.plus_ms(50));
    assert_eq!(*disk.log.saved_quorum_state(), state(1));

    disk.push(DiskJob::NoteLeader(state(2)));
    disk.push(DiskJob::SaveQuorumState(state(3)));
    steps(&mut disk, NOW.plus_ms(50));
    assert_eq!(steps(&mut disk, NOW.plus_ms(100)), ["acknowledges"]);
    assert_eq!(*disk.log.saved_quorum_state(), state(3));
}

#[test]
fn a_sync_starts_when_enough_bytes_are_unsynced() {
    let mut disk = disk();
    (0..3).for_each(|offset| disk.push(append(offset, MAX_UNSYNCED_BYTES / 2)));
    let all = ["appends", "appends", "syncs", "appends", "syncs"];
    assert_eq!(steps(&mut disk, NOW), all);
}

#[test]
fn a_write_waits_for_one_read_at_most() {
    let mut disk = disk();
    (0..100).for_each(|_| disk.push(read()));
    disk.push(append(0, 1));
    let first = [(); 3].map(|()| step(&mut disk, NOW));
    assert_eq!(first, ["appends", "syncs", "reads"]);
    disk.push(append(1, 1));
    let next = [(); 3].map(|()| step(&mut disk, NOW));
    assert_eq!(next, ["appends", "syncs", "reads"]);
}

#[test]
fn reads_get_as_much_time_as_a_sync() {
    let mut disk = disk();
    (0..100).for_each(|_| disk.push(read()));
    disk.push(append(0, 1));
    let mut now = NOW;
    let mut all = Vec::new();
    while all.len() < 12 {
        let done = step(&mut disk, now);
        if done == "syncs" {
            disk.push(append(disk.log.end().0, 1));
        }
        now = now.plus_ms(if done == "syncs" { 20 } else { 5 });
        all.push(done);
    }
    let round = ["appends", "syncs", "reads", "reads", "reads", "reads"];
    assert_eq!(all, [round, round].concat());
}

#[test]
fn continuous_writes_do_not_starve_reads() {
    let mut disk = disk();
    disk.push(read());
    let has_read = (0..10).any(|offset| {
        disk.push(append(offset, MAX_UNSYNCED_BYTES));
        step(&mut disk, NOW) == "reads"
    });
    assert!(has_read, "it waits for the writes");
}

/// The response names the leader and the epoch at the time of the request. A follower would append the new records to
/// a log that they do not fit.
#[test]
fn a_fetch_of_an_earlier_epoch_gets_no_records_of_a_later_one() {
    let mut disk = disk();
    disk.push(read());
    disk.push(DiskJob::SaveQuorumState(QuorumState::default()));
    disk.push(append(0, 1));
    let mut responses = Vec::new();
    while let Some(task) = disk.next(NOW) {
        if let Some(Done::Reply(_, response)) = disk.run(task).expect("a disk in memory") {
            responses.push(response);
        }
    }
    let DiskJob::ReplyFetch { response, .. } = read() else {
        unreachable!("a read");
    };
    assert_eq!(responses, [with_records(response, Bytes::new())]);
}

#[test]
fn the_acknowledged_end_is_saved_once_a_second_or_when_idle() {
    let mut disk = disk();
    let mut now = NOW;
    let mut saves = 0;
    // The disk is never idle for long.
    for offset in 0..300 {
        disk.push(append(offset, 1));
        let steps = steps(&mut disk, now);
        saves += steps.iter().filter(|step| **step == "acknowledges").count();
        now = now.plus_ms(10);
    }
    assert_eq!(saves, 2, "once a second");
    assert_eq!(steps(&mut disk, now.plus_ms(50)), ["acknowledges"]);
    assert_eq!(disk.rests_until(), now.plus_ms(1_050));
}
