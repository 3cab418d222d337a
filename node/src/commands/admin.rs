//! `pervade admin`: changes a running node at its socket file (`--ipcpath`).
use super::say;
use crate::{NodeError, remote::request};
use clap::{Args, Subcommand};
use jsonrpsee::core::client::{ClientBuilder, ReceivedMessage, TransportReceiverT, TransportSenderT};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        UnixStream,
        unix::{OwnedReadHalf, OwnedWriteHalf},
    },
};

/// Where a node has its socket file: in the folder that `pervade testnet` made, and as the service of the package.
const SOCKETS: [&str; 2] = ["pervade.ipc", "/run/pervade/pervade.ipc"];
/// Longest wait for an answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest answer that is read, bytes.
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// What to do with a running node.
#[derive(Debug, Subcommand)]
pub enum AdminCommand {
    /// Shows the connected peers, with their addresses
    Peers(SocketArgs),
    /// Connects to a peer and keeps it a place, until the node stops; `trusted-peers` in its file is for good
    AddPeer(AddPeerArgs),
    /// Forgets a peer, and closes its connections
    RemovePeer(RemovePeerArgs),
    /// Logs more or less, until the node stops or reads its settings again
    LogLevel(LogLevelArgs),
    /// Has the node read its settings again, as SIGHUP does, and says what changed and what needs a restart
    Reload(SocketArgs),
}

/// Where the node listens to its operator.
#[derive(Debug, Args)]
pub struct SocketArgs {
    /// Socket file of the node, as its settings have it [default: pervade.ipc here, or else the service's, /run/pervade/pervade.ipc]
    #[arg(long, env = "PERVADE_IPCPATH", value_name = "FILE")]
    pub ipcpath: Option<PathBuf>,
}

impl SocketArgs {
    fn path(&self) -> PathBuf {
        let there = SOCKETS.into_iter().find(|path| Path::new(path).exists()).unwrap_or(SOCKETS[0]);
        self.ipcpath.clone().unwrap_or_else(|| there.into())
    }
}

/// A peer to connect to.
#[derive(Debug, Args)]
pub struct AddPeerArgs {
    /// Its address: /dns/a.example.org/tcp/30303/p2p/ID
    #[arg(value_name = "ADDRESS")]
    pub address: String,
    /// The node.
    #[command(flatten)]
    pub socket: SocketArgs,
}

/// A peer to forget.
#[derive(Debug, Args)]
pub struct RemovePeerArgs {
    /// Its identity, as `peers` shows it
    #[arg(value_name = "ID")]
    pub peer_id: String,
    /// The node.
    #[command(flatten)]
    pub socket: SocketArgs,
}

/// How much to log.
#[derive(Debug, Args)]
pub struct LogLevelArgs {
    /// 0 nothing to 5 everything, or filters as in RUST_LOG: info,pervade_p2p=debug
    #[arg(value_name = "LEVEL")]
    pub level: String,
    /// The node.
    #[command(flatten)]
    pub socket: SocketArgs,
}

/// Runs `pervade admin ...`.
///
/// # Errors
/// The node does not listen there, or refuses.
pub fn run(command: AdminCommand) -> Result<(), NodeError> {
    match command {
        AdminCommand::Peers(socket) => {
            let peers: Vec<Value> = ask(&socket.path(), "admin_peers", json!([]))?;
            for peer in &peers {
                println!("{}", describe(peer));
            }
            say("peers", &peers.len().to_string());
        }
        AdminCommand::AddPeer(AddPeerArgs { address, socket }) => {
            ask::<bool>(&socket.path(), "admin_addPeer", json!([address]))?;
            say("added", &address);
        }
        AdminCommand::RemovePeer(RemovePeerArgs { peer_id, socket }) => {
            ask::<bool>(&socket.path(), "admin_removePeer", json!([peer_id]))?;
            say("removed", &peer_id);
        }
        AdminCommand::LogLevel(LogLevelArgs { level, socket }) => {
            ask::<bool>(&socket.path(), "admin_setLogLevel", json!([level]))?;
            say("log level", &level);
        }
        AdminCommand::Reload(socket) => {
            let reloaded: Value = ask(&socket.path(), "admin_reload", json!([]))?;
            let told = [("changed", "changed"), ("restart", "to restart")].map(|(field, name)| {
                let all = reloaded[field].as_array().into_iter().flatten().filter_map(Value::as_str);
                all.map(|one| say(name, one)).count()
            });
            if told == [0, 0] {
                say("reloaded", "nothing differs");
            }
        }
    }
    Ok(())
}

/// A peer in a line.
fn describe(peer: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or("?").to_owned();
    let network = &peer["network"];
    let way = if network["inbound"] == true { "from" } else { "to" };
    let trusted = if network["trusted"] == true { ", trusted" } else { "" };
    let head = &peer["protocols"]["eth"]["number"];
    let (id, address, name) = (text(&peer["id"]), text(&network["remoteAddress"]), text(&peer["name"]));
    format!("{id}  {way} {address}, block {head}{trusted}  {name}")
}

/// Asks the node at its socket.
fn ask<T: DeserializeOwned>(path: &Path, method: &str, params: Value) -> Result<T, NodeError> {
    let wrong = |reason: String| NodeError::Remote { url: path.display().to_string(), reason };
    let cure = "name the socket that the node's settings have as `ipcpath`, and ask as the node's user";
    super::block_on(async {
        let stream = UnixStream::connect(path).await.map_err(|error| wrong(format!("{error}: {cure}")))?;
        let (reader, writer) = stream.into_split();
        let client = ClientBuilder::default().build_with_tokio(OneRequest(writer), OneAnswer(Some(reader)));
        request(&client, method, params, ANSWER_TIME_MAX).await.map_err(wrong)
    })?
}

/// Sends a request and closes its half of the socket, so that the node closes the other after its answer.
struct OneRequest(OwnedWriteHalf);

impl TransportSenderT for OneRequest {
    type Error = io::Error;

    async fn send(&mut self, request: String) -> io::Result<()> {
        self.0.write_all(request.as_bytes()).await?;
        self.0.shutdown().await
    }
}

/// Reads the socket to its end.
struct OneAnswer(Option<OwnedReadHalf>);

impl TransportReceiverT for OneAnswer {
    type Error = io::Error;

    async fn receive(&mut self) -> io::Result<ReceivedMessage> {
        let Some(reader) = self.0.take() else { return std::future::pending().await };
        let mut answer = Vec::new();
        reader.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
        Ok(ReceivedMessage::Bytes(answer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_a_line() {
        let peer = json!({
            "id": "12D3", "name": "pervade/1",
            "network": { "remoteAddress": "/ip4/192.0.2.1/tcp/30303", "inbound": false, "trusted": true },
            "protocols": { "eth": { "number": 7 } },
        });
        assert_eq!(describe(&peer), "12D3  to /ip4/192.0.2.1/tcp/30303, block 7, trusted  pervade/1");
    }

    #[test]
    fn a_socket_that_is_missing_is_named_with_its_setting() {
        let error = ask::<Value>(Path::new("/nowhere/pervade.ipc"), "admin_peers", json!([])).unwrap_err().to_string();
        assert!(error.contains("/nowhere/pervade.ipc") && error.contains("`ipcpath`"), "{error}");
    }
}
