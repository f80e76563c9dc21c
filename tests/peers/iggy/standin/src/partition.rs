//! The checks before every request to one partition (core/server/src/dispatch/partition.rs).

use iggy::prelude::IggyError;
use iggy_binary_protocol::responses::topics::{GetTopicResponse, PartitionResponse};
use iggy_binary_protocol::{WireConsumer, WireEncode, WireIdentifier};
use tokio::sync::OwnedMutexGuard;

use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::Outcome;
use crate::gaps::Gaps;
use crate::window::Window;

pub fn key_of(partition: &PartitionResponse) -> Key {
    (partition.context.incarnation, partition.id)
}

/// The stored offset of the next message.
pub fn end_of(partition: &PartitionResponse) -> u64 {
    partition.current_offset + u64::from(partition.current_offset > 0 || partition.messages_count > 0)
}

/// `fence_poll_context`: the incarnation must be that of the partition. Zero does not mean any.
pub fn fence(topic: &GetTopicResponse, key: Key) -> Result<&PartitionResponse, IggyError> {
    match topic.partitions.get(key.1 as usize) {
        Some(partition) if key_of(partition) == key => Ok(partition),
        Some(_) => Err(IggyError::HistoryUnavailable),
        None => Err(IggyError::PartitionNotFound(0, Default::default(), Default::default())),
    }
}

impl Call<'_> {
    pub fn key(&self, incarnation: u64, partition: u32) -> Key {
        if incarnation == 0 {
            self.world.count_invalid(format!("a request for partition {partition} has no context"));
        }
        (incarnation, partition)
    }

    pub fn check_primary(&self, key: Key) -> Result<(), IggyError> {
        self.world.cluster.borrow_mut().check_primary(self.connection.place, key)
    }

    pub fn gaps(&self, key: Key) -> Gaps {
        self.world.cluster.borrow_mut().group(key).gaps.clone()
    }

    pub fn window(&self, key: Key) -> Window {
        self.world.cluster.borrow_mut().group(key).window
    }

    pub fn is_stalled(&self, key: Key) -> bool {
        self.world.cluster.borrow_mut().group(key).is_stalled
    }

    /// Succeeds at the primary. There the listener checks names and incarnation when it gets the request.
    pub async fn enter(
        &self,
        stream: &WireIdentifier,
        topic: &WireIdentifier,
        partition: Option<u32>,
    ) -> Outcome<Key> {
        let key = self.key(self.header.partition_incarnation, partition.unwrap_or(0));
        self.world.cluster.borrow().check_quorum()?;

        let role = self.check_primary(key);
        if key.0 == 0 || role.is_err() {
            fence(&self.world.root.topic(stream, topic).await?, key)?;
        }
        Ok(role.map(|()| key)?)
    }

    /// The same for a write, which a partition refuses during its replay.
    pub async fn enter_to_write(
        &self,
        stream: &WireIdentifier,
        topic: &WireIdentifier,
        partition: Option<u32>,
    ) -> Outcome<Key> {
        let key = self.enter(stream, topic, partition).await?;
        if self.window(key).replay.is_some() {
            return Err(IggyError::TransientNotAccepted.into());
        }
        Ok(key)
    }

    /// Waits for earlier requests of the connection about the same stored offset.
    pub async fn offset_turn(&self, consumer: &WireConsumer) -> OwnedMutexGuard<()> {
        let incarnation = self.header.partition_incarnation.to_le_bytes();
        self.connection.turn(&[&incarnation[..], &consumer.to_bytes()].concat()).await
    }
}
