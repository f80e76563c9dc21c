//! The part of a partition that reads see. Offsets are stored ones, as in gaps.rs.
//!
//! After a start, the server answers reads while it replays the partition's write-ahead log, and refuses only
//! writes (core/shard, `partition_read_rejection`; core/partitions, `on_request`).

use std::ops::Range;

use iggy_binary_protocol::responses::topics::PartitionResponse;

use crate::partition::end_of;

/// How far a replay has come.
#[derive(Clone, Copy)]
pub struct Replay {
    pub end: u64,
    /// What every stored offset of the partition is at that point.
    pub offset: Option<u64>,
    /// Before its first step, the counters have a last offset but no messages.
    pub is_counted: bool,
}

#[derive(Clone, Copy, Default)]
pub struct Window {
    /// Earlier messages have expired, although the listener has them.
    pub first: u64,
    pub replay: Option<Replay>,
}

impl Window {
    pub fn end(&self) -> u64 {
        self.replay.map_or(u64::MAX, |replay| replay.end)
    }

    /// For `current_offset`.
    pub fn last(&self, stored_last: u64) -> u64 {
        stored_last.min(self.end().saturating_sub(1))
    }

    /// The messages that can be read, from the listener's counters.
    pub fn messages(&self, partition: &PartitionResponse) -> Range<u64> {
        let stored_end = end_of(partition);
        let end = stored_end.min(self.end());
        stored_end.saturating_sub(partition.messages_count).max(self.first).min(end)..end
    }
}
