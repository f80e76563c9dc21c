//! Messages that a partition cannot read (core/partitions, poll_plan.rs, `DiskFault`).

use std::ops::Range;

use iggy::prelude::IggyError;

#[derive(Clone)]
pub struct DiskFault {
    /// Shown offsets.
    pub offsets: Range<u64>,
    /// Otherwise a later read may succeed.
    pub is_corrupt: bool,
}

impl DiskFault {
    pub fn error(&self) -> IggyError {
        if self.is_corrupt { IggyError::CannotReadMessage } else { IggyError::TransientNotAccepted }
    }
}
