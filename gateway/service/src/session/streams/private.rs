//! Runs the publisher's queries about private streams. They are tasks, so that a large batch delays no request.
use crate::{
    GatewayError,
    chain::Chain,
    limits::PRIVATE_SHORT_SILENCE,
    publisher::{Hold, Query, Reply},
    status::count_messages,
};
use alloy_primitives::{Address, B256, U64};
use pervade_bindings::Tenant;
use pervade_contracts::IPrivateStreams::sequenceOfCall;
use pervade_journal::JournaledMessage;
use pervade_private_store::{DeviceMessage, encode_messages};
use pervade_rpc_types::{PrivateBatchHeader, PrivateStaging, PrivateSubmission};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::JoinSet;

/// The queries of one publisher, at most one for each stream. Dropping this stops them.
#[derive(Default)]
pub(crate) struct Queries {
    running: JoinSet<(StreamClient, Reply)>,
    /// The messages that the node has left out of batches. They must be kept before the replies are applied.
    pub(super) unenrolled: Vec<JournaledMessage>,
    replies: BTreeMap<B256, Reply>,
    /// The transaction of each stream's heartbeat, until its receipt is read.
    pub(super) heartbeats: BTreeMap<B256, B256>,
}

impl Queries {
    pub(super) fn start(&mut self, chain: Chain, gateway: Address, stream: B256, query: Query) {
        let heartbeat = self.heartbeats.remove(&stream);
        self.running.spawn(async move {
            let mut client = StreamClient { chain, gateway, stream, unenrolled: Vec::new() };
            let reply = client.run(query, heartbeat).await;
            (client, reply.unwrap_or_else(|error| Reply::Failed(Hold::node(error))))
        });
    }

    /// Waits for a reply, or returns `None` if no query is running. It is cancel safe.
    pub(crate) async fn wait(&mut self) -> Option<()> {
        let done = self.running.join_next().await?;
        self.finish(done.ok());
        Some(())
    }

    fn finish(&mut self, done: Option<(StreamClient, Reply)>) {
        let Some((StreamClient { stream, unenrolled, .. }, reply)) = done else { return };
        self.unenrolled.extend(unenrolled);
        self.replies.insert(stream, reply);
    }

    pub(super) fn take_replies(&mut self) -> BTreeMap<B256, Reply> {
        while let Some(done) = self.running.try_join_next() {
            self.finish(done.ok());
        }
        std::mem::take(&mut self.replies)
    }
}

struct StreamClient {
    chain: Chain,
    gateway: Address,
    stream: B256,
    unenrolled: Vec<JournaledMessage>,
}

impl StreamClient {
    async fn run(&mut self, query: Query, heartbeat: Option<B256>) -> Result<Reply, GatewayError> {
        match query {
            Query::Locate { checks_silence } => {
                let has_heartbeat = match heartbeat {
                    Some(hash) => self.chain.receipt(hash).await?.is_some_and(|receipt| receipt.is_success),
                    None => false,
                };
                let sequence = self.chain.view(&sequenceOfCall { stream: self.stream, gateway: self.gateway }).await?;
                let params = json!([self.stream, PRIVATE_SHORT_SILENCE.as_secs()]);
                let has_short_silence = checks_silence && self.chain.rpc("link_hasShortSilence", params).await?;
                Ok(Reply::Located { sequence, has_heartbeat, has_short_silence, block_ms: self.block_ms().await? })
            }
            Query::Stage { sequence, start, messages, round_times } => {
                let header = self.stage(U64::from(sequence), start, messages, round_times).await?;
                Ok(Reply::Staged { header, block_ms: self.block_ms().await? })
            }
        }
    }

    async fn block_ms(&self) -> Result<u64, GatewayError> {
        Ok(self.chain.head().await?.timestamp.to::<u64>().saturating_mul(1_000))
    }

    /// Has the node store the messages of the devices that are enrolled.
    async fn stage(
        &mut self,
        sequence: U64,
        start: u64,
        mut messages: Vec<DeviceMessage>,
        round_times: bool,
    ) -> Result<PrivateBatchHeader, GatewayError> {
        let method = "pervade_submitPrivateBatch";
        let stream = self.stream;
        let gateway = self.gateway;
        let mut numbers = Vec::from_iter((start..).take(messages.len()));
        while !messages.is_empty() {
            let count = messages.len();
            let encoded = encode_messages(&messages).into();
            let params = json!([PrivateSubmission { stream, gateway, sequence, messages: encoded, round_times }]);
            let PrivateStaging { header, not_enrolled } = self.chain.rpc(method, params).await?;
            let not_enrolled = BTreeSet::from_iter(not_enrolled);
            let mut numbered = Vec::from_iter(numbers.into_iter().zip(messages));
            for (number, left) in numbered.extract_if(.., |(_, message)| not_enrolled.contains(&message.device_id)) {
                let entry = JournaledMessage::private(Tenant::Anyone, stream, left.device_id, left.message);
                self.unenrolled.push(JournaledMessage { number, ..entry });
            }
            (numbers, messages) = numbered.into_iter().unzip();
            if messages.len() < count {
                count_messages("unenrolled", count - messages.len());
            } else if header.count as usize == count {
                return Ok(header);
            } else {
                let reason = format!("the node has stored {} of a batch's {count} messages", header.count);
                return Err(GatewayError::Node { method, reason });
            }
        }
        Ok(PrivateBatchHeader::default())
    }
}
