//! The way to a node's JSON-RPC.
use crate::{KeyError, ProofError};
use alloc::{string::String, vec::Vec};
use alloy_primitives::Bytes;
use core::{future::Future, time::Duration};
use jsonrpsee::{
    core::{ClientError as RpcError, client::ClientT, params::ArrayParams},
    http_client::{HttpClient, HttpClientBuilder},
};
use serde_json::Value;
use std::string::ToString;
use tokio::{task::JoinSet, time::timeout};

/// Longest wait for an answer on one connection.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// A question without an answer is asked once more after this, on a connection of its own: one that lost too many packets in a row
/// may stand still for minutes.
const ASK_AGAIN: Duration = Duration::from_secs(5);
/// As often as that at most.
const ASKED_MAX: usize = 12;
/// Largest answer that is read, bytes: 256 changes of the largest validator set fit.
const ANSWER_BYTES_MAX: u32 = 64 << 20;

/// Why there is no answer, or none that is believed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The node does not answer, or not in the form of JSON-RPC.
    #[error("{method}: {reason}")]
    Node {
        /// What was asked.
        method: &'static str,
        /// What the client saw.
        reason: String,
    },
    /// The node answered with an error.
    #[error("{method}: {message} (code {code})")]
    Refused {
        /// What was asked.
        method: &'static str,
        /// The error's code.
        code: i32,
        /// Its message.
        message: String,
        /// Revert data of a call; empty if there is none.
        data: Bytes,
    },
    /// The answer is not proved.
    #[error("the node's answer does not hold: {0}")]
    Proof(#[from] ProofError),
    /// The key did not sign.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// A node that answers JSON-RPC. Nothing that it says is taken for true without a proof.
pub trait Node: Send + Sync {
    /// Calls a method.
    ///
    /// # Errors
    /// [`ClientError::Node`] without an answer, [`ClientError::Refused`] for an error.
    fn call(&self, method: &'static str, params: Vec<Value>)
    -> impl Future<Output = Result<Value, ClientError>> + Send;
}

/// A node that is asked over HTTP, also where half of all packets are lost. Of one that says nothing, the error comes after a minute and a half.
#[derive(Debug, Clone)]
pub struct HttpNode {
    url: String,
    client: HttpClient,
}

impl HttpNode {
    /// The node at `url`, `http://host:port`.
    ///
    /// # Errors
    /// [`ClientError::Node`] if it is no such address.
    pub fn new(url: &str) -> Result<Self, ClientError> {
        Ok(Self { url: url.into(), client: connect(url)? })
    }
}

fn connect(url: &str) -> Result<HttpClient, ClientError> {
    let builder = HttpClientBuilder::default().request_timeout(ANSWER_TIME_MAX).max_response_size(ANSWER_BYTES_MAX);
    builder.build(url).map_err(|error| ClientError::Node { method: "connect", reason: error.to_string() })
}

impl Node for HttpNode {
    async fn call(&self, method: &'static str, params: Vec<Value>) -> Result<Value, ClientError> {
        let mut arguments = ArrayParams::new();
        for param in params {
            arguments.insert(param).map_err(|error| ClientError::Node { method, reason: error.to_string() })?;
        }
        let mut tries = JoinSet::new();
        let ask = |client: HttpClient| {
            let arguments = arguments.clone();
            async move { client.request(method, arguments).await }
        };
        tries.spawn(ask(self.client.clone()));
        let mut asked = 1_usize;
        let answer = loop {
            match timeout(ASK_AGAIN, tries.join_next()).await {
                // The node had closed a connection that stood idle, or others may still answer.
                Ok(Some(Ok(Err(RpcError::Transport(_) | RpcError::RequestTimeout))))
                    if asked == 1 || !tries.is_empty() => {}
                Ok(Some(answer)) => break answer.unwrap_or_else(|panic| Err(RpcError::Custom(panic.to_string()))),
                Ok(None) | Err(_) => {}
            }
            if asked < ASKED_MAX {
                tries.spawn(ask(connect(&self.url)?));
                asked = asked.saturating_add(1);
            }
        };
        answer.map_err(|error| match error {
            RpcError::Call(error) => {
                let data = error.data().and_then(|data| serde_json::from_str(data.get()).ok()).unwrap_or_default();
                ClientError::Refused { method, code: error.code(), message: error.message().into(), data }
            }
            error => ClientError::Node { method, reason: error.to_string() },
        })
    }
}

/// Reads an answer.
pub(crate) fn read<T: serde::de::DeserializeOwned>(method: &'static str, answer: Value) -> Result<T, ClientError> {
    serde_json::from_value(answer).map_err(|error| ClientError::Node { method, reason: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    #[tokio::test]
    async fn a_connection_that_breaks_or_stands_still_is_not_the_last() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node = HttpNode::new(&std::format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let question = tokio::spawn(async move { node.call("eth_chainId", Vec::new()).await });
        drop(listener.accept().await.unwrap());
        let _still = listener.accept().await.unwrap();
        let (mut answering, _) = listener.accept().await.unwrap();
        let read = answering.read(&mut [0; 1024]).await.unwrap();
        assert!(read > 0);
        let answer = r#"{"jsonrpc":"2.0","id":0,"result":"0x539"}"#;
        let head =
            std::format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}", answer.len());
        answering.write_all(std::format!("{head}\r\n\r\n{answer}").as_bytes()).await.unwrap();
        assert_eq!(question.await.unwrap().unwrap(), "0x539");
    }
}
