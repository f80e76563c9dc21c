//! Gaps in the offsets of a partition (core/partitions, `DEFAULT_OFFSET_RESERVATION_LEASE`).
//!
//! The listener's offsets have no gaps. They are called stored offsets here; clients get shown offsets.

use bytes::Bytes;

use crate::batches::with_headers;

/// For each gap, in ascending order: the stored offset that follows it, and its size.
#[derive(Default, Clone)]
pub struct Gaps(Vec<(u64, u64)>);

impl Gaps {
    pub fn add(&mut self, end: u64, size: u64) {
        assert!(self.0.last().is_none_or(|(at, _)| *at <= end));
        self.0.push((end, size));
    }

    pub fn shown(&self, stored: u64) -> u64 {
        stored + self.0.iter().filter(|(at, _)| *at <= stored).map(|(_, size)| size).sum::<u64>()
    }

    /// An offset inside a gap means the first message after the gap.
    pub fn stored(&self, shown: u64) -> u64 {
        self.0.iter().fold(shown, |offset, (at, size)| offset - offset.saturating_sub(*at).min(*size))
    }

    pub fn shown_batches(&self, batches: Bytes) -> Bytes {
        if self.0.is_empty() {
            return batches;
        }

        with_headers(&batches, |header| header.base_offset = self.shown(header.base_offset))
    }
}
