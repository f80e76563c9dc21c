//! The state that all nodes share.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;

use crate::cluster::Cluster;
use crate::commits::Commits;
use crate::deletions::Deletions;
use crate::host::Host;
use crate::reads::Reads;
use crate::sessions::{LEASE, Session, Table};
use crate::upstream::Root;

const INVALID_KEPT: usize = 100;

/// tests/support/standin.py describes the counters.
#[derive(Default)]
pub struct Counters {
    pub requests: BTreeMap<&'static str, u64>,
    pub refusals: BTreeMap<u32, u64>,
    pub logins: u64,
    pub logouts: u64,
    pub ended: u64,
    pub stored_offsets: u64,
    pub replays: u64,
    pub overlaps: u64,
    pub uncommitted: u64,
    pub invalid: Vec<String>,
}

#[derive(Clone, Copy)]
pub enum Fault {
    /// The request is not executed, and gets this status.
    Refuse(u32),
    /// The request is executed, and gets 57.
    Unknown,
    /// The request is executed, and the connection closes instead of a reply.
    Lost,
}

pub struct World {
    pub root: Root,
    pub commits: Commits,
    pub deletions: Deletions,
    pub reads: Reads,
    pub cluster: RefCell<Cluster>,
    /// By client id. `None`: the login is running.
    pub sessions: RefCell<HashMap<u128, Option<Rc<Session>>>>,
    pub table: Table,
    pub lease: Cell<Duration>,
    pub tls: RefCell<Option<TlsAcceptor>>,
    pub counters: RefCell<Counters>,
    /// By the name of a command: a fault, and how many more requests it hits.
    pub faults: RefCell<HashMap<String, (Fault, u64)>>,
    /// Notified after each control command, and after an election.
    pub changed: Notify,
}

impl World {
    pub fn new(root: Root, ports: impl Iterator<Item = (Host, u16)>, commit: Duration) -> Self {
        Self {
            root,
            commits: Commits::new(commit),
            deletions: Deletions::default(),
            reads: Reads::default(),
            cluster: RefCell::new(Cluster::new(ports)),
            sessions: RefCell::default(),
            table: Table::default(),
            lease: Cell::new(LEASE),
            tls: RefCell::default(),
            counters: RefCell::default(),
            faults: RefCell::default(),
            changed: Notify::new(),
        }
    }

    /// Waits for a condition that only control commands and elections change.
    pub async fn until(&self, condition: impl Fn() -> bool) {
        while !condition() {
            self.changed.notified().await;
        }
    }

    pub fn take_fault(&self, command: &str) -> Option<Fault> {
        let mut faults = self.faults.borrow_mut();
        let (fault, left) = faults.get_mut(command)?;
        *left = left.checked_sub(1)?;
        Some(*fault)
    }

    pub fn count_refusal(&self, status: u32) {
        *self.counters.borrow_mut().refusals.entry(status).or_default() += 1;
    }

    /// Records a request that no correct client sends.
    pub fn count_invalid(&self, reason: String) {
        let invalid = &mut self.counters.borrow_mut().invalid;
        if invalid.len() < INVALID_KEPT {
            invalid.push(reason);
        }
    }
}
