//! How the partitions of a fetch share its limits (core/server/src/dispatch/fetch.rs, `split_fetch`).

use iggy_binary_protocol::requests::messages::MIN_DEFERRED_POLL_MAX_BYTES;

const READ_BYTES_MIN: u64 = MIN_DEFERRED_POLL_MAX_BYTES as u64;

#[derive(Clone, Copy)]
pub struct Amount {
    pub messages: u64,
    pub bytes: u64,
}

impl Amount {
    /// Subtracts as much of the given amount as is left. `None`: that is too little for a read.
    fn take(&mut self, messages: u64, bytes: u64) -> Option<Self> {
        let taken = Self { messages: messages.min(self.messages), bytes: bytes.min(self.bytes) };
        (taken.messages > 0 && taken.bytes >= READ_BYTES_MIN).then(|| {
            self.messages -= taken.messages;
            self.bytes -= taken.bytes;
            taken
        })
    }
}

/// `ready`: for each partition, its new messages and its own byte limit. Partitions that fit into an equal
/// share are served first; with `equally`, all get only that share. The others follow in the order of the
/// request until a limit is reached, and get bytes in proportion to their messages.
pub fn allot(ready: &[Amount], mut left: Amount, equally: bool) -> Vec<Option<Amount>> {
    let parts = ready.len().max(1) as u64;
    let (messages, bytes) = (left.messages.div_ceil(parts), READ_BYTES_MIN.max(left.bytes / parts));
    let (small, large): (Vec<_>, Vec<_>) = (0..ready.len())
        .partition(|i| equally || (ready[*i].messages <= messages && ready[*i].bytes <= bytes));

    let mut given = vec![None; ready.len()];
    for i in small {
        given[i] = left.take(ready[i].messages.min(messages), ready[i].bytes.min(bytes));
    }

    for (served, &i) in large.iter().enumerate() {
        let backlog: u64 = large[served..].iter().map(|i| ready[*i].messages).sum();
        let bytes = left.bytes * ready[i].messages.min(left.messages) / backlog.min(left.messages).max(1);
        given[i] = left.take(ready[i].messages, bytes.clamp(READ_BYTES_MIN, ready[i].bytes));
    }
    given
}
