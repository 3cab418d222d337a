#!/usr/bin/env bash
# libp2p-tcp 0.45.0 and libp2p-core 0.44.0, crates.io, on Linux.
# Standard:  libp2p
# Guess:     Port reuse is best effort, so a dial that cannot use the listening port takes a new one.
# Behavior:  The dial binds the listening port on the wildcard address, even if the node listens on one address only. It fails, without a fallback, while another socket has that port on any other local address.
# Output:    alone: connected; port also used on 127.0.0.2: AddrInUse; with a new port: connected
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cargo init --quiet --vcs none --name probe
cargo add --quiet libp2p-tcp@=0.45.0 --features tokio
cargo add --quiet libp2p-core@=0.44.0
cargo add --quiet tokio@1 --features rt,macros
cat > src/main.rs <<'END'
use libp2p_core::{Endpoint, Transport, multiaddr::Protocol, transport::{DialOpts, ListenerId, PortUse}};
use std::{future::poll_fn, net::TcpListener, pin::Pin};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut node = libp2p_tcp::tokio::Transport::default();
    node.listen_on(ListenerId::next(), "/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let mut address = poll_fn(|context| Pin::new(&mut node).poll(context)).await.into_new_address().unwrap();
    let Some(Protocol::Tcp(port)) = address.pop() else { panic!("no port") };
    let mut dial = async |port_use| {
        let peer = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = address.clone().with(Protocol::Tcp(peer.local_addr().unwrap().port()));
        let result = node.dial(to, DialOpts { role: Endpoint::Dialer, port_use }).unwrap().await;
        result.map_or_else(|error| format!("{:?}", error.kind()), |_| "connected".into())
    };
    let alone = dial(PortUse::Reuse).await;
    let _other = TcpListener::bind(("127.0.0.2", port)).unwrap();
    let (shared, new) = (dial(PortUse::Reuse).await, dial(PortUse::New).await);
    println!("alone: {alone}; port also used on 127.0.0.2: {shared}; with a new port: {new}");
}
END
seen=$(CARGO_TARGET_DIR=$folder/target cargo run --quiet)
echo "$seen"
[ "$seen" = 'alone: connected; port also used on 127.0.0.2: AddrInUse; with a new port: connected' ]
