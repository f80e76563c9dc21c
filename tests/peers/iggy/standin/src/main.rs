//! A stand-in for a cluster of Apache Iggy 0.10, in front of our Iggy listener. See ../README.md.
//!
//!     node -> decode -> dispatch -> sessions | metadata | writes | polls | fetch -> upstream -> the listener
//!
//! One thread runs all tasks. No task holds a borrow of a `RefCell` while it waits.

mod allot;
mod batches;
mod cluster;
mod commits;
mod control;
mod decode;
mod deletions;
mod disk;
mod dispatch;
mod fetch;
mod frame;
mod frontier;
mod gaps;
mod history;
mod host;
mod isolation;
mod lane;
mod metadata;
mod node;
mod partition;
mod polls;
mod producers;
mod reads;
mod sessions;
mod tls;
mod upstream;
mod waits;
mod window;
mod world;
mod writes;

use std::time::Duration;
use std::{env, panic, process};

use tokio::task::{LocalSet, spawn_local};

use crate::host::Host;
use crate::upstream::Root;
use crate::world::World;

async fn run(root: Root, hosts: Vec<Host>, commit: Duration) {
    let reserved: Vec<_> = hosts.iter().map(|host| host.bind(0)).collect();
    let ports = reserved.iter().map(|socket| socket.local_addr().expect("a bound socket").port());
    let world: &World = Box::leak(Box::new(World::new(root, hosts.into_iter().zip(ports), commit)));

    world.root.link().await.expect("the listener accepts the login");
    for place in 0..reserved.len() {
        node::listen(world, place);
    }
    spawn_local(sessions::expire(world));
    control::serve(world).await;
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // A panic must fail the test. Otherwise it would look like a lost reply, which clients survive.
    panic::set_hook(Box::new(|info| {
        eprintln!("iggy-standin: {info}");
        process::exit(1);
    }));

    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [address, user, password, commit_us, hosts @ ..] = arguments.as_slice()
        && let (1..=32, Ok(commit_us)) = (hosts.len(), commit_us.parse())
    {
        let root = Root::new(address, user, password);
        let hosts = hosts.iter().map(|host| Host::parse(host)).collect();
        LocalSet::new().run_until(run(root, hosts, Duration::from_micros(commit_us))).await;
        return;
    }
    eprintln!("usage: iggy-standin LISTENER ROOT_USER ROOT_PASSWORD COMMIT_US IP[@NAMESPACE]...");
    process::exit(2);
}
