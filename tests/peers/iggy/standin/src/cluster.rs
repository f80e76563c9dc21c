//! Nodes, views, and what each node knows of them. No I/O.
//!
//! A node is named by its place in the list. The primary of a view is the replica `view % nodes`, and
//! replica r has the place `(r + 1) % nodes`, so a client that takes one for the other fails.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use iggy::prelude::IggyError;
use iggy_binary_protocol::responses::system::{ClusterMetadataResponse, ClusterNodeResponse};
use tokio::task::JoinHandle;

use crate::disk::DiskFault;
use crate::frontier::Frontier;
use crate::gaps::Gaps;
use crate::host::Host;
use crate::isolation::Isolation;
use crate::producers::Producers;
use crate::window::Window;

/// A healthy follower learns of a commit after this time.
const FOLLOWER_DELAY: Duration = Duration::from_millis(100);

/// The incarnation and the number of a partition.
pub type Key = (u64, u32);

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Health {
    #[default]
    Up,
    Stopped,
    Hung,
}

#[derive(Default)]
pub struct Node {
    pub host: Host,
    pub port: u16,
    pub health: Health,
    /// The other nodes have taken over its roles.
    pub replaced: bool,
    /// The node knows no views and no commits of partitions after this time, except as their primary.
    pub late_since: Option<Instant>,
    pub isolation: Option<Isolation>,
    pub frontier: Frontier,
    /// Counts how often all its connections were closed.
    pub cuts: u64,
    pub deferred: usize,
    pub acceptor: Option<JoinHandle<()>>,
}

impl Node {
    fn votes(&self) -> bool {
        self.health == Health::Up && self.isolation.is_none()
    }

    fn is_replaced(&self) -> bool {
        self.replaced || self.isolation.is_some_and(|isolation| isolation.deposed)
    }

    fn uninformed_since(&self) -> Option<Instant> {
        self.late_since.or(self.isolation.map(|isolation| isolation.since))
    }
}

/// The consensus group of a partition.
#[derive(Default)]
pub struct Group {
    view: u32,
    /// Earlier views, with the time of their end.
    old_views: Vec<(Instant, u32)>,
    /// Time and first stored offset of the sends that some node does not know yet.
    recent: VecDeque<(Instant, u64)>,
    pub commits: u64,
    pub gaps: Gaps,
    pub producers: Producers,
    pub disk_fault: Option<DiskFault>,
    pub window: Window,
    /// No read of messages finishes.
    pub is_stalled: bool,
    /// The places of the nodes with a copy. Empty: all nodes.
    members: Vec<usize>,
}

#[derive(Default)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub leader: usize,
    pub electing: bool,
    pub groups: HashMap<Key, Group>,
    /// The replication factors that clients or `default_factor` have chosen, by id and creation time of the topic.
    pub factors: HashMap<(u32, u64), u32>,
    /// The topics whose sums can differ from the listener's because of a window, by id and creation time.
    pub windowed: HashSet<(u32, u64)>,
    /// `cluster.default_replication_factor`. Without it, every node has a copy.
    pub default_factor: Option<u32>,
    /// The listener has producers from before this process, so it alone judges their sequences.
    pub has_earlier_producers: bool,
}

impl Cluster {
    pub fn new(ports: impl Iterator<Item = (Host, u16)>) -> Self {
        let nodes = ports.map(|(host, port)| Node { host, port, ..Node::default() }).collect();
        Self { nodes, ..Self::default() }
    }

    pub fn replica_of(&self, view: u32) -> u8 {
        (view as usize % self.nodes.len()) as u8
    }

    fn place_of(&self, view: u32) -> usize {
        (view as usize + 1) % self.nodes.len()
    }

    /// The first view from `view` on whose primary has not been replaced.
    fn working_view(&self, view: u32) -> u32 {
        let works = |view: &u32| !self.nodes[self.place_of(*view)].is_replaced();
        (view..).take(self.nodes.len()).find(works).unwrap_or(view)
    }

    pub fn group(&mut self, key: Key) -> &mut Group {
        let view = self.working_view(key.1 % self.nodes.len() as u32);
        self.groups.entry(key).or_insert_with(|| Group { view, ..Group::default() })
    }

    pub fn primary(&mut self, key: Key) -> usize {
        let view = self.group(key).view;
        self.place_of(view)
    }

    /// Gives a partition with fewer copies than nodes its members: the primary, and then nodes that are up.
    pub fn place_copies(&mut self, key: Key, factor: usize) {
        let (primary, count) = (self.primary(key), self.nodes.len());
        if factor < count && self.group(key).members.is_empty() {
            let mut places: Vec<_> = (0..count).map(|step| (primary + step) % count).collect();
            places[1..].sort_by_key(|place| !self.nodes[*place].votes());
            places.truncate(factor);
            self.group(key).members = places;
        }
    }

    /// Whether the partition is on only some nodes, and most of those do not work.
    fn lacks_members(&self, group: &Group) -> bool {
        let up = group.members.iter().filter(|place| self.nodes[**place].votes()).count();
        !group.members.is_empty() && up * 2 <= group.members.len()
    }

    /// The replica ids of the members, and of those in sync. Only a working primary reports the latter
    /// (core/server/README.md, "Replication factor").
    pub fn members(&mut self, key: Key) -> (Vec<u8>, Vec<u8>) {
        let (primary, count) = (self.primary(key), self.nodes.len());
        let chosen = &self.groups[&key].members;
        let places = (0..count).filter(|place| chosen.is_empty() || chosen.contains(place));
        let replica = |place: usize| ((place + count - 1) % count) as u8;

        let in_sync =
            places.clone().filter(|place| self.nodes[primary].votes() && self.nodes[*place].votes());
        (places.map(replica).collect(), in_sync.map(replica).collect())
    }

    fn set_view(&mut self, key: Key, view: u32) {
        let group = self.group(key);
        assert!(view >= group.view);
        group.old_views.push((Instant::now(), group.view));
        group.view = view;
    }

    pub fn move_to(&mut self, key: Key, place: usize) {
        assert!(place < self.nodes.len());
        let view = (self.group(key).view..).find(|view| self.place_of(*view) == place).expect("a view");
        self.set_view(key, view);
    }

    /// Moves each partition on by at least `step` views, to a node that has not been replaced.
    pub fn move_all(&mut self, step: u32) {
        let movable = self.groups.iter().filter(|(_, group)| !self.lacks_members(group));
        let views: Vec<_> = movable.map(|(key, group)| (*key, group.view)).collect();
        for (key, view) in views {
            self.set_view(key, self.working_view(view + step));
        }
    }

    /// Takes the roles from replaced nodes. That needs a quorum.
    pub fn fail_over(&mut self) {
        if self.check_quorum().is_ok() {
            self.move_all(0);
            while self.nodes[self.leader].is_replaced() {
                self.leader = (self.leader + 1) % self.nodes.len();
            }
        }
    }

    /// core/server/src/dispatch/partition.rs, `partition_requests_allowed`.
    pub fn check_quorum(&self) -> Result<(), IggyError> {
        let up = self.nodes.iter().filter(|node| node.votes()).count();
        if self.electing || up * 2 <= self.nodes.len() {
            Err(IggyError::TransientNotAccepted)
        } else {
            Ok(())
        }
    }

    /// Any node passes logins and logouts on to the leader (`submit_register_local_or_forward`).
    pub fn commits_sessions(&self) -> bool {
        self.check_quorum().is_ok() && self.nodes[self.leader].votes()
    }

    /// Iggy's test `given_backup_when_mutation_is_submitted_should_refuse_by_role`.
    pub fn check_leader(&self, place: usize) -> Result<(), IggyError> {
        if place == self.leader || self.electing { self.check_quorum() } else { Err(IggyError::NotPrimary) }
    }

    /// core/shard, `PartitionStatus::check`: only a node that knows that it is a backup answers 89.
    pub fn check_primary(&mut self, place: usize, key: Key) -> Result<(), IggyError> {
        self.check_quorum()?;
        let known = self.known_view(place, key);
        if self.primary(key) == place {
            if self.lacks_members(&self.groups[&key]) { Err(IggyError::TransientNotAccepted) } else { Ok(()) }
        } else if self.place_of(known) == place {
            Err(IggyError::TransientNotAccepted)
        } else {
            Err(IggyError::NotPrimary)
        }
    }

    /// A route comes from the node's own copy of the group (`PartitionRouteResponse`).
    pub fn known_view(&mut self, place: usize, key: Key) -> u32 {
        let since = self.nodes[place].uninformed_since().filter(|_| self.primary(key) != place);
        let group = self.group(key);
        let old = since.and_then(|since| group.old_views.iter().find(|(end, _)| *end > since));
        old.map_or(group.view, |(_, view)| *view)
    }

    /// The leader has all metadata.
    pub fn frontier(&mut self, place: usize) -> &mut Frontier {
        let frontier = &mut self.nodes[place].frontier;
        if place == self.leader {
            frontier.reach(u64::MAX);
        }
        frontier
    }

    fn informed_until(&self, place: usize) -> Instant {
        self.nodes[place].uninformed_since().unwrap_or_else(|| Instant::now() - FOLLOWER_DELAY)
    }

    pub fn record_send(&mut self, key: Key, base_offset: u64) {
        let known = (0..self.nodes.len()).map(|place| self.informed_until(place)).min().expect("a node");
        let recent = &mut self.group(key).recent;
        while recent.pop_front_if(|(time, _)| *time <= known).is_some() {}
        recent.push_back((Instant::now(), base_offset));
    }

    /// The end of a partition in the counters of a node, if the node is late (core/server/README.md).
    pub fn late_end(&mut self, place: usize, key: Key) -> Option<u64> {
        let known = (self.primary(key) != place).then(|| self.informed_until(place))?;
        self.group(key).recent.iter().find(|(time, _)| *time > known).map(|(_, offset)| *offset)
    }

    /// The list comes from the configuration, so every node is healthy in it (cluster_meta.rs).
    pub fn roster(&self, asked: usize) -> ClusterMetadataResponse {
        let leader = self.nodes[asked].isolation.map_or(self.leader, |isolation| isolation.leader);
        let describe = |(place, node): (usize, &Node)| ClusterNodeResponse {
            replica_id: self.replica_of((place + self.nodes.len() - 1) as u32),
            name: format!("node-{place}"),
            ip: node.host.ip.to_string(),
            tcp_port: node.port,
            quic_port: 0,
            http_port: 0,
            websocket_port: 0,
            role: u8::from(self.electing || place != leader),
            status: 0,
        };
        let nodes = self.nodes.iter().enumerate().map(describe).collect();
        ClusterMetadataResponse { name: "iggy-cluster".to_owned(), nodes }
    }
}
