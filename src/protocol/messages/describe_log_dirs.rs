//! DescribeLogDirs (35): returns the sizes of a broker's replicas, and the free space of its disks. Only brokers serve
//! it.
//!
//! Changes by version:
//! - 2: flexible.
//! - 3: an error for the whole request.
//! - 4: the size and the free space of each volume (KIP-827).
//! - 5: whether a directory is cordoned (KIP-1066).

use crate::{error_code::ErrorCode, schema::message};

message! {
    DescribeLogDirsRequest: 1..=5, flexible 2 {
        topics: Option<Vec<DescribableLogDirTopic>> = Some(Vec::new()) => nullable(0),
    }
    DescribableLogDirTopic {
        topic: String,
        partitions: Vec<i32>,
    }

    DescribeLogDirsResponse: 1..=5, flexible 2 {
        throttle_time_ms: i32,
        error_code: ErrorCode => since(3) ignorable(),
        results: Vec<DescribeLogDirsResult>,
    }
    DescribeLogDirsResult {
        error_code: ErrorCode,
        log_dir: String,
        topics: Vec<DescribeLogDirsTopic>,
        total_bytes: i64 = -1 => since(4) ignorable(),
        usable_bytes: i64 = -1 => since(4) ignorable(),
        is_cordoned: bool => since(5) ignorable(),
    }
    DescribeLogDirsTopic {
        name: String,
        partitions: Vec<DescribeLogDirsPartition>,
    }
    DescribeLogDirsPartition {
        partition_index: i32,
        partition_size: i64,
        offset_lag: i64,
        is_future_key: bool,
    }
}
