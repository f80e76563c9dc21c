//! Faults and counters: one JSON object for each line of the standard input, and one line as its result.
//! tests/support/standin.py describes the commands. A wrong command ends the program.

use std::time::{Duration, Instant};

use iggy_binary_protocol::WireIdentifier;
use iggy_binary_protocol::responses::topics::{GetTopicResponse, PartitionResponse};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

use crate::cluster::Health;
use crate::disk::DiskFault;
use crate::frontier::Frontier;
use crate::partition::{end_of, key_of};
use crate::window::Replay;
use crate::world::{Fault, World};
use crate::{history, isolation, node, sessions, tls};

struct Command(Value);

impl Command {
    fn text(&self, name: &str) -> &str {
        self.0[name].as_str().expect(name)
    }

    fn number(&self, name: &str) -> u64 {
        self.0[name].as_u64().expect(name)
    }

    fn flag(&self, name: &str) -> bool {
        self.0[name].as_bool().expect(name)
    }

    fn place(&self) -> usize {
        self.number("node") as usize
    }

    async fn topic(&self, world: &World) -> GetTopicResponse {
        let name = |field| WireIdentifier::named(self.text(field)).expect("a name");
        world.root.topic(&name("stream"), &name("topic")).await.expect("the topic exists")
    }

    async fn partition(&self, world: &World) -> PartitionResponse {
        self.topic(world).await.partitions.swap_remove(self.number("partition") as usize)
    }

    fn fault(&self) -> Fault {
        match self.0["what"].as_str() {
            Some("lost") => Fault::Lost,
            Some("unknown") => Fault::Unknown,
            _ => Fault::Refuse(self.number("what") as u32),
        }
    }
}

fn counters(world: &World) -> Value {
    let counters = world.counters.borrow();
    json!({
        "requests": counters.requests,
        "refusals": counters.refusals,
        "logins": counters.logins,
        "logouts": counters.logouts,
        "ended": counters.ended,
        "unretired": world.table.unretired.borrow().len(),
        "stored_offsets": counters.stored_offsets,
        "held_fetches": world.reads.replies_waiting.get(),
        "replays": counters.replays,
        "overlaps": counters.overlaps,
        "invalid": counters.invalid,
        "uncommitted": counters.uncommitted,
        "deleting": world.deletions.pending.borrow().len(),
        "reading": world.reads.running.get(),
        "sessions": world.sessions.borrow().len(),
        "deferred": world.cluster.borrow().nodes.iter().map(|node| node.deferred).sum::<usize>(),
    })
}

async fn set_health(world: &'static World, place: usize, health: Health, replaced: bool) {
    if health == Health::Stopped {
        node::stop_listening(world, place).await;
    } else {
        node::listen(world, place);
    }

    let mut cluster = world.cluster.borrow_mut();
    let node = &mut cluster.nodes[place];
    node.cuts += u64::from(health == Health::Stopped);
    (node.health, node.replaced) = (health, replaced);
    cluster.fail_over();
}

/// Changes the windows of the listed partitions, or of all that the topic has.
async fn change_windows(world: &World, command: &Command) {
    let found = command.topic(world).await;
    let listed = command.0["partitions"].as_array();
    let mut cluster = world.cluster.borrow_mut();
    cluster.windowed.insert((found.topic.id, found.topic.created_at));

    for partition in
        found.partitions.iter().filter(|one| listed.is_none_or(|ids| ids.contains(&one.id.into())))
    {
        let group = cluster.group(key_of(partition));
        match command.text("do") {
            "expire" => group.window.first = end_of(partition),
            "replay" => {
                let end = group.gaps.stored(command.number("end"));
                group.window.replay = Some(Replay {
                    end,
                    offset: command.0["offset"].as_u64(),
                    is_counted: command.flag("is_counted"),
                });
            }
            _ => group.window.replay = None,
        }
    }
}

/// The server has forgotten its sessions, and what the stand-in has added to its partitions.
fn rewind(world: &World, ops: u64) {
    sessions::end(world, |_| true);
    world.table.unretired.take();
    history::rewind(ops);

    let mut cluster = world.cluster.borrow_mut();
    cluster.groups.clear();
    cluster.has_earlier_producers = true;
    cluster.nodes.iter_mut().for_each(|node| node.cuts += 1);
}

fn change_cluster(world: &World, command: &Command) {
    let mut cluster = world.cluster.borrow_mut();
    match command.text("do") {
        "set_leader" => cluster.leader = command.place(),
        "move_all" => cluster.move_all(1),
        "default_factor" => cluster.default_factor = Some(command.number("factor") as u32),
        "election" => cluster.electing = command.flag("on"),
        "lag" => {
            let node = &mut cluster.nodes[command.place()];
            node.late_since = command.flag("on").then(Instant::now);
            node.frontier = Frontier::new(command.flag("on"));
        }
        "cut" => cluster.nodes.iter_mut().for_each(|node| node.cuts += 1),
        "keep_producers" => cluster.has_earlier_producers = true,
        "forget_producers" => cluster.groups.values_mut().for_each(|group| group.producers.forget()),
        "mend_disks" => cluster.groups.values_mut().for_each(|group| group.disk_fault = None),
        other => panic!("no command {other}"),
    }
    cluster.fail_over();
}

async fn execute(world: &'static World, command: &Command) -> Value {
    match command.text("do") {
        "counters" => return counters(world),
        "ports" => return world.cluster.borrow().nodes.iter().map(|node| node.port).collect(),
        "leader" => return world.cluster.borrow().leader.into(),
        "primary" => {
            let key = key_of(&command.partition(world).await);
            return world.cluster.borrow_mut().primary(key).into();
        }
        "move" => {
            let key = key_of(&command.partition(world).await);
            world.cluster.borrow_mut().move_to(key, command.place());
        }
        "gap" => {
            let partition = command.partition(world).await;
            let mut cluster = world.cluster.borrow_mut();
            cluster.group(key_of(&partition)).gaps.add(end_of(&partition), command.number("size"));
        }
        "disk_fault" => {
            let key = key_of(&command.partition(world).await);
            let offsets = command.number("start")..command.number("end");
            let fault = DiskFault { offsets, is_corrupt: command.flag("corrupt") };
            world.cluster.borrow_mut().group(key).disk_fault = Some(fault);
        }
        "replay" | "end_replay" | "expire" => change_windows(world, command).await,
        "stall" => {
            let key = key_of(&command.partition(world).await);
            world.cluster.borrow_mut().group(key).is_stalled = command.flag("on");
        }
        "rewind" => rewind(world, command.number("ops")),
        "fault" => {
            let fault = (command.fault(), command.number("count"));
            world.faults.borrow_mut().insert(command.text("kind").to_owned(), fault);
        }
        "start" => set_health(world, command.place(), Health::Up, false).await,
        "stop" => set_health(world, command.place(), Health::Stopped, command.flag("failover")).await,
        "hang" => set_health(world, command.place(), Health::Hung, command.flag("failover")).await,
        "isolate" => isolation::set(world, command.place(), command.flag("on")),
        "tls" => *world.tls.borrow_mut() = Some(tls::acceptor(command.text("cert"), command.text("key"))),
        "hold_commits" => world.commits.held.set(command.flag("on")),
        "hold_changes" => world.commits.changes_held.set(command.flag("on")),
        "hold_deletions" => world.deletions.held.set(command.flag("on")),
        "hold_reads" => world.reads.held.set(command.flag("on")),
        "hold_fetches" => world.reads.replies_held.set(command.flag("on")),
        "hold_retirement" => world.table.is_retirement_held.set(command.flag("on")),
        "limit_sessions" => world.table.places.set(command.number("places") as usize),
        "age_reads" => world.reads.aged.update(|aged| aged + Duration::from_millis(command.number("ms"))),
        "step" => world.commits.steps.update(|steps| steps + 1),
        "lease" => world.lease.set(Duration::from_millis(command.number("ms"))),
        "end_sessions" => sessions::end(world, |_| true),
        _ => change_cluster(world, command),
    }
    world.changed.notify_waiters();
    Value::Null
}

/// Returns at the end of the input, so the program never outlives its test.
pub async fn serve(world: &'static World) {
    let mut lines = BufReader::new(stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let command = Command(serde_json::from_str(&line).expect("a line of JSON"));
        println!("{}", execute(world, &command).await);
    }
}
