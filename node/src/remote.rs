//! A client of another node's JSON-RPC, for commands that ask one.
use crate::NodeError;
use alloy_primitives::{Address, Bytes, U64};
use alloy_sol_types::{SolCall, SolInterface};
use jsonrpsee::{
    core::{ClientError, client::ClientT, http_helpers::HttpError, traits::ToRpcParams},
    http_client::{HttpClient, transport},
};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IGovernance, IThings};
use serde::de::DeserializeOwned;
use serde_json::{Value, json, value::RawValue};
use std::time::Duration;

/// Longest wait for an answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Largest answer that is read, bytes: 256 changes of the largest validator set fit.
const ANSWER_BYTES_MAX: u32 = 64 << 20;
/// jsonrpsee has one time limit for all calls. Each call here has its own, which is shorter.
const CLIENT_TIME_MAX: Duration = Duration::from_secs(3_600);

/// What a function of a precompile says that refuses, if these bytes are it. Errors of different precompiles share names.
fn custom_error(output: &[u8], is_of_things: bool) -> Option<String> {
    if !is_of_things && let Ok(refusal) = IGovernance::IGovernanceErrors::abi_decode(output) {
        return Some(vote_refusal(refusal));
    }
    Some(match IThings::IThingsErrors::abi_decode(output).ok()? {
        IThings::IThingsErrors::NotAuthorized(IThings::NotAuthorized { caller }) => {
            format!("{caller} may not do this: `pervade thing show` names the owner, whose keystore --key takes")
        }
        error => format!("{error:?}"),
    })
}

/// Why Governance refuses, for people.
fn vote_refusal(refusal: IGovernance::IGovernanceErrors) -> String {
    use IGovernance::IGovernanceErrors as Refusal;
    match refusal {
        Refusal::NotAuthorized(IGovernance::NotAuthorized { caller }) => {
            format!("{caller} is no validator's account, and only those vote: `pervade governance show` lists them")
        }
        Refusal::UnknownProposal(IGovernance::UnknownProposal { proposalId }) => {
            format!("there is no proposal {proposalId}: `pervade governance list --all` shows those that there are")
        }
        Refusal::WrongStatus(IGovernance::WrongStatus { status }) => {
            format!("votes no longer count: the proposal is {}", format!("{status:?}").to_lowercase())
        }
        Refusal::InvalidProposal(IGovernance::InvalidProposal { reason }) => reason,
        Refusal::AlreadyVoted(IGovernance::AlreadyVoted { account }) => {
            format!("{account} has voted already, and a vote stands")
        }
    }
}

/// A node that is asked. Nothing that it answers is taken for true without a proof.
#[derive(Debug, Clone)]
pub struct Remote {
    url: String,
    /// `None` if the URL is invalid: every call says so.
    client: Option<HttpClient>,
}

impl Remote {
    /// The node at `url`, `http://host:port`.
    pub fn new(url: impl Into<String>) -> Self {
        let url = url.into();
        let builder = HttpClient::builder().max_response_size(ANSWER_BYTES_MAX).request_timeout(CLIENT_TIME_MAX);
        Self { client: builder.build(&url).ok(), url }
    }

    /// An answer that is none, or not what it should be.
    pub fn wrong(&self, reason: String) -> NodeError {
        NodeError::Remote { url: self.url.clone(), reason }
    }

    /// Asks a contract, on the newest block, in the name of an account.
    ///
    /// # Errors
    /// It reverts, or the node does not answer.
    pub async fn ask<C: SolCall>(&self, from: Option<Address>, to: Address, call: &C) -> Result<C::Return, NodeError> {
        let mut question = json!({ "to": to, "data": Bytes::from(call.abi_encode()) });
        if let Some(from) = from {
            question["from"] = json!(from);
        }
        let answer: Bytes = self.call("eth_call", json!([question, "latest"])).await?;
        C::abi_decode_returns(&answer).map_err(|error| self.wrong(format!("{}: {error}", C::SIGNATURE)))
    }

    /// The first block whose logs the node has: one that began with a snapshot has none from before.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn first_logs(&self) -> Result<u64, NodeError> {
        let capabilities: Value = self.call("eth_capabilities", json!([])).await?;
        let first = capabilities["logs"]["oldestBlock"].as_str().and_then(|first| first.parse::<U64>().ok());
        first
            .map(|first| first.to())
            .ok_or_else(|| self.wrong("eth_capabilities: it does not say which logs it has".into()))
    }

    /// Asks, and waits for the answer.
    ///
    /// # Errors
    /// [`NodeError::Remote`]: no answer, an error, or one that is too long or malformed.
    pub async fn call<T: DeserializeOwned>(&self, method: &str, params: Value) -> Result<T, NodeError> {
        self.call_within(method, params, ANSWER_TIME_MAX).await
    }

    /// [`Self::call`] with another limit of time.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn call_within<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
        time_max: Duration,
    ) -> Result<T, NodeError> {
        let Some(client) = &self.client else {
            return Err(self.wrong("is no URL of a node, such as http://127.0.0.1:8545".into()));
        };
        request(client, method, params, time_max).await.map_err(|reason| self.wrong(reason))
    }
}

struct Params(Value);

impl ToRpcParams for Params {
    fn to_rpc_params(self) -> Result<Option<Box<RawValue>>, serde_json::Error> {
        serde_json::value::to_raw_value(&self.0).map(Some)
    }
}

/// Calls a method over any transport.
///
/// # Errors
/// Why there is no result, for people.
pub(crate) async fn request<T: DeserializeOwned>(
    client: &impl ClientT,
    method: &str,
    params: Value,
    time_max: Duration,
) -> Result<T, String> {
    let is_of_things = params[0]["to"] == json!(THINGS_ADDRESS);
    // As a `Value` and boxed: jsonrpsee's future is large, and would be compiled for each result type.
    let answer = tokio::time::timeout(time_max, Box::pin(client.request::<Value, _>(method, Params(params)))).await;
    let answer = answer.map_err(|_| format!("{method}: no answer within {} s", time_max.as_secs_f32()))?;
    let result = answer.map_err(|error| why(method, &error, is_of_things))?;
    serde_json::from_value(result).map_err(|error| format!("{method}: unexpected answer: {error}"))
}

/// Why a request failed.
fn why(method: &str, error: &ClientError, is_of_things: bool) -> String {
    use transport::Error::{Http, Rejected};
    let reason = match error {
        ClientError::Call(error) => {
            let data = error.data().and_then(|data| serde_json::from_str::<Bytes>(data.get()).ok());
            let why = data
                .and_then(|data| custom_error(&data, is_of_things))
                .map(|why| format!(": {why}"))
                .unwrap_or_default();
            format!("{}{why}", error.message())
        }
        ClientError::Transport(error) => match error.downcast_ref() {
            Some(Http(HttpError::TooLarge)) => format!("the answer is longer than {ANSWER_BYTES_MAX} bytes"),
            Some(Http(HttpError::Malformed)) => "the answer is no JSON".to_owned(),
            Some(Rejected { status_code: 401 }) => {
                "HTTP status 401: the API key is not in the node's --rpc.keys".into()
            }
            Some(Rejected { status_code: 403 }) => "HTTP status 403: is this host in the node's --http.vhosts?".into(),
            Some(Rejected { status_code }) => format!("HTTP status {status_code}"),
            _ => return root_cause(error.as_ref()),
        },
        ClientError::RestartNeeded(error) => return why(method, error, is_of_things),
        error => format!("unexpected answer: {error}"),
    };
    format!("{method}: {reason}")
}

/// A network error says only that the request failed; its last cause says why.
fn root_cause(mut cause: &dyn std::error::Error) -> String {
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_sol_types::SolError;

    #[tokio::test]
    async fn a_node_that_is_not_there_is_told_with_the_reason() {
        // Nothing listens on port 1.
        for (url, reason) in [
            ("http://127.0.0.1:1", "Connection refused"),
            ("127.0.0.1:8545", "http://127.0.0.1:8545"),
            ("localhost:8545", "http://127.0.0.1:8545"),
        ] {
            let error = Remote::new(url).call::<Value>("eth_chainId", json!([])).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    /// The error of a call that is answered with this status, announced length and body.
    async fn error_of(status: u16, length: usize, body: &str) -> String {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let remote = Remote::new(format!("http://{}", listener.local_addr().unwrap()));
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            let answer = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream
        };
        tokio::join!(remote.call::<U64>("eth_call", json!([])), serve).0.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn bad_answers_are_explained() {
        let data = Bytes::from(IGovernance::InvalidProposal { reason: "too late".into() }.abi_encode());
        let revert = json!({ "jsonrpc": "2.0", "id": 0, "error": { "code": 3, "message": "reverted", "data": data } });
        for (status, body, reason) in [
            (200, revert.to_string().as_str(), "eth_call: reverted: too late"),
            (200, r#"{"jsonrpc":"2.0","id":0,"result":[]}"#, "eth_call: unexpected answer"),
            (200, "<html>", "no JSON"),
            (401, "", "--rpc.keys"),
            (403, "", "--http.vhosts"),
            (502, "", "HTTP status 502"),
        ] {
            let error = error_of(status, body.len(), body).await;
            assert!(error.contains(reason), "{error}");
        }
        let limit = ANSWER_BYTES_MAX as usize;
        assert!(error_of(200, limit, "<html>").await.contains("no JSON"), "at the limit it is read");
        assert!(error_of(200, limit + 1, "<html>").await.contains("longer than"));
    }

    #[tokio::test]
    async fn a_silent_node_times_out() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let remote = Remote::new(format!("http://{}", listener.local_addr().unwrap()));
        let error = remote.call_within::<Value>("eth_chainId", json!([]), Duration::from_millis(10)).await.unwrap_err();
        assert!(error.to_string().ends_with("eth_chainId: no answer within 0.01 s"), "{error}");
    }

    #[test]
    fn refusals_of_votes_are_sentences() {
        let caller = Address::repeat_byte(7);
        let refusal = IGovernance::NotAuthorized { caller }.abi_encode();
        assert_eq!(
            custom_error(&refusal, false).unwrap(),
            format!("{caller} is no validator's account, and only those vote: `pervade governance show` lists them")
        );
        assert!(custom_error(&refusal, true).unwrap().contains("names the owner"));
        let status = IGovernance::ProposalStatus::Expired;
        let refusal = IGovernance::WrongStatus { status }.abi_encode();
        assert!(custom_error(&refusal, false).unwrap().ends_with("the proposal is expired"));
        assert_eq!(custom_error(&[1], false), None);
    }
}
