//! [`Tap`]: stands between nodes and their signer, and records every request and every signature.
use alloy_primitives::{B256, Bytes};
use alloy_rlp::RlpDecodable;
use parking_lot::Mutex;
use pervade_consensus::{ChainIdentity, Statement, record::SignedStep};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream},
    task::JoinSet,
};

/// Height, round and step.
type Place = (u64, u32, SignedStep);

/// What has passed.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// The nodes that asked in each round of a height.
    pub(super) askers: BTreeMap<(u64, u32), BTreeSet<usize>>,
    /// Digests of the statements that were asked for.
    pub(super) asked: BTreeMap<Place, BTreeSet<B256>>,
    /// Digests of those that were signed.
    pub(super) signed: BTreeMap<Place, BTreeSet<B256>>,
}

/// Forwards the signer's protocol unchanged.
#[derive(Clone)]
pub(super) struct Tap {
    pub(super) chain: ChainIdentity,
    /// The signer's socket file.
    pub(super) signer: PathBuf,
    pub(super) traffic: Arc<Mutex<Traffic>>,
}

#[derive(RlpDecodable)]
struct Request {
    _version: u8,
    _kind: u8,
    _last: B256,
    content: Bytes,
}

#[derive(RlpDecodable)]
struct Answer {
    /// 0: done.
    code: u8,
    _content: Bytes,
}

impl Tap {
    /// Listens for one node at a socket file, until `tasks` is dropped.
    pub(super) fn listen(&self, node: usize, socket: &Path, tasks: &mut JoinSet<()>) -> io::Result<()> {
        let (tap, listener) = (self.clone(), UnixListener::bind(socket)?);
        tasks.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // It ends with an error when either side is killed.
                tokio::spawn(tap.clone().forward(node, stream));
            }
        });
        Ok(())
    }

    async fn forward(self, node: usize, mut stream: UnixStream) -> eyre::Result<()> {
        let mut signer = UnixStream::connect(&self.signer).await?;
        loop {
            let request = receive(&mut stream).await?;
            send(&mut signer, &request).await?;
            let answer = receive(&mut signer).await?;
            self.record(node, &alloy_rlp::decode_exact(&request)?, &alloy_rlp::decode_exact(&answer)?);
            send(&mut stream, &answer).await?;
        }
    }

    fn record(&self, node: usize, request: &Request, answer: &Answer) {
        let Ok(statement) = Statement::parse(&request.content, &self.chain) else { return };
        let Some(place) = statement.place() else { return };
        let (digest, mut traffic) = (statement.digest(&self.chain), self.traffic.lock());
        traffic.askers.entry((place.0, place.1)).or_default().insert(node);
        traffic.asked.entry(place).or_default().insert(digest);
        if answer.code == 0 {
            traffic.signed.entry(place).or_default().insert(digest);
        }
    }
}

async fn receive(stream: &mut UnixStream) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn send(stream: &mut UnixStream, frame: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat()).await
}
