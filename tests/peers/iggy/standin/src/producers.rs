//! Which producers a partition holds (core/partitions, producer_state.rs). The listener judges their sequences.
//!
//! The listener forgets nobody. So a forgotten producer that begins again gets an unused id there, and polls
//! show its own id instead.

use std::collections::HashMap;
use std::rc::Rc;

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::batch::{BatchHeader, BatchProducer};
use tokio::sync::Mutex;

use crate::batches::with_headers;

#[derive(Default)]
struct Producer {
    is_held: bool,
    /// The listener has batches under `stored_id` that the partition has forgotten.
    is_forgotten: bool,
    stored_id: u64,
    /// Each uncommitted write has a clone.
    turn: Rc<Mutex<()>>,
}

/// An uncommitted write.
pub struct Admission {
    /// The stamp for the listener.
    pub stored: BatchProducer,
    /// The writes of one producer commit in the order of their admission, also those of several sessions.
    pub turn: Rc<Mutex<()>>,
    id: u64,
    forgettings: u64,
}

#[derive(Default)]
pub struct Producers {
    by_id: HashMap<u64, Producer>,
    /// By the id that the listener has instead.
    own_ids: HashMap<u64, u64>,
    forgettings: u64,
}

fn with_id(stamp: BatchProducer, id: u64) -> BatchProducer {
    BatchProducer::new(id, stamp.epoch(), stamp.base_sequence()).expect("a valid stamp")
}

impl Producers {
    /// `ProducerTable::admit`: an uncommitted write counts as its producer's state.
    /// `has_earlier`: the partition holds each producer that this process has not seen.
    pub fn admit(&mut self, stamp: BatchProducer, has_earlier: bool) -> Result<Admission, IggyError> {
        let id = stamp.producer_id();
        let new = || Producer { is_held: has_earlier, stored_id: id, ..Producer::default() };
        let producer = self.by_id.entry(id).or_insert_with(new);

        if !producer.is_held && Rc::strong_count(&producer.turn) == 1 {
            if stamp.base_sequence() != 0 {
                return Err(IggyError::ProducerUnknown);
            }
            if std::mem::take(&mut producer.is_forgotten) {
                producer.stored_id = BatchProducer::PRODUCER_ID_MAX - self.own_ids.len() as u64;
                self.own_ids.insert(producer.stored_id, id);
            }
        }

        let stored = with_id(stamp, producer.stored_id);
        Ok(Admission { stored, turn: producer.turn.clone(), id, forgettings: self.forgettings })
    }

    pub fn commit(&mut self, write: &Admission) {
        if write.forgettings == self.forgettings {
            let producer = self.by_id.get_mut(&write.id).expect("an admitted producer");
            (producer.is_held, producer.is_forgotten) = (true, false);
        }
    }

    /// `ProducerTable::expire`. A producer with an uncommitted write goes right after that commit.
    pub fn forget(&mut self) {
        self.forgettings += 1;
        for producer in self.by_id.values_mut() {
            (producer.is_held, producer.is_forgotten) = (false, true);
        }
    }

    pub fn shown_batches(&self, batches: Bytes) -> Bytes {
        if self.own_ids.is_empty() {
            return batches;
        }

        with_headers(&batches, |header: &mut BatchHeader| {
            let own = |stamp: BatchProducer| Some(with_id(stamp, *self.own_ids.get(&stamp.producer_id())?));
            header.producer = header.producer.and_then(own).or(header.producer);
        })
    }
}
