//! Calls a node's JSON-RPC API through the SDK's client, and turns failures into messages for the command line.
use crate::CliError;
use alloy_primitives::{Address, Bytes, U64};
use alloy_sol_types::{SolCall, SolError};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_client::{ClientError, HttpRpcClient, rpc};
use pervade_contracts::{IGovernance, IPrecompile};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};
use url::{Host, Url};

/// The default timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The JSON-RPC error code of a call that reverted.
const REVERTED: i32 = 3;
/// The JSON-RPC error code of a call whose client lacks a role.
const MISSING_ROLE: i32 = 4100;
/// The JSON-RPC error code of a call with an invalid argument.
const INVALID_ARGUMENT: i32 = -32602;
/// The JSON-RPC error codes of a method that is disabled, and of one that the node's configuration rules out.
const UNAVAILABLE: [i32; 2] = [-32601, INVALID_ARGUMENT];

/// Returns the command that helps with a precompile error. The node's message already explains the error itself.
///
/// All precompiles share `NotAuthorized`, so `is_of_things` selects the hint for it.
fn revert_hint(output: &[u8], is_of_things: bool) -> Option<&'static str> {
    match *output.first_chunk()? {
        IPrecompile::NotAuthorized::SELECTOR if is_of_things => {
            Some("`pervade thing show` names the owner; pass the owner's keystore with --key")
        }
        IPrecompile::NotAuthorized::SELECTOR => Some(
            "only validator accounts can propose and vote, and only admins can manage a member; \
             `pervade governance show` lists them",
        ),
        IGovernance::UnknownProposal::SELECTOR => Some("`pervade governance list --all` lists the proposals"),
        _ => None,
    }
}

/// The node to connect to.
#[derive(Debug, Clone, clap::Args)]
pub struct RemoteArgs {
    /// JSON-RPC URL of the node. Append /KEY to pass an API key
    #[arg(
        long,
        env = "PERVADE_RPC",
        hide_env_values = true,
        value_name = "URL",
        default_value = "http://127.0.0.1:8545"
    )]
    pub rpc: String,
}

/// A connection to a running node. Its responses are not verified.
#[derive(Debug, Clone)]
pub struct Remote {
    /// The URL without its API key.
    url: String,
    /// The client, or `None` if the URL is invalid, in which case every call fails.
    client: Option<HttpRpcClient>,
}

impl Remote {
    /// Creates a client for the node at `url`, which has the form `http://host:port` or `http://host:port/KEY`.
    pub fn new(url: impl Into<String>) -> Self {
        let url = url.into();
        Self { client: HttpRpcClient::new(&url).ok(), url: rpc::redact_url(&url) }
    }

    /// Returns an error that names this node.
    pub fn error(&self, reason: String) -> CliError {
        CliError::Remote { url: self.url.clone(), reason }
    }

    /// Returns whether the connection uses TLS or stays on this machine.
    pub fn is_confidential(&self) -> bool {
        Url::parse(&self.url).is_ok_and(|url| match url.host() {
            _ if url.scheme() == "https" => true,
            Some(Host::Domain(name)) => name == "localhost",
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            None => false,
        })
    }

    /// Returns the SDK's client, configured to send each request once with the given timeout.
    ///
    /// # Errors
    /// Returns an error if the URL is invalid.
    pub fn client(&self, timeout: Duration) -> Result<HttpRpcClient, CliError> {
        let invalid = || self.error("invalid node URL; use the form http://127.0.0.1:8545".into());
        Ok(self.client.clone().ok_or_else(invalid)?.with_timeout(timeout))
    }

    /// Calls a contract function at the latest block with `eth_call`.
    ///
    /// # Errors
    /// Returns an error if the request fails or the call reverts.
    pub async fn view<C: SolCall>(&self, from: Option<Address>, to: Address, call: &C) -> Result<C::Return, CliError> {
        let mut transaction = json!({ "to": to, "data": Bytes::from(call.abi_encode()) });
        if let Some(from) = from {
            transaction["from"] = json!(from);
        }
        let output: Bytes = self.call("eth_call", json!([transaction, "latest"])).await?;
        C::abi_decode_returns(&output).map_err(|error| self.error(format!("{}: {error}", C::SIGNATURE)))
    }

    /// Like [`Self::view`], but returns `None` if the call reverts.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn view_unless_reverted<C: SolCall>(&self, to: Address, call: &C) -> Result<Option<C::Return>, CliError> {
        let Some(output) = self.call_unless_reverted(to, call.abi_encode().into()).await? else { return Ok(None) };
        C::abi_decode_returns(&output).map(Some).map_err(|error| self.error(format!("{}: {error}", C::SIGNATURE)))
    }

    /// Runs a call at the latest block, and returns its output, or `None` if it reverts.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn call_unless_reverted(&self, to: Address, input: Bytes) -> Result<Option<Bytes>, CliError> {
        let params = json!([{ "to": to, "data": input }, "latest"]);
        let result = self.client(REQUEST_TIMEOUT)?.call_raw("eth_call", &params).await;
        match result.and_then(|result| rpc::decode_result::<Bytes>("eth_call", &result)) {
            Ok(output) => Ok(Some(output)),
            Err(ClientError::Rpc { code: REVERTED, .. }) => Ok(None),
            Err(error) => Err(self.error(describe_error(&error, false))),
        }
    }

    /// Returns the chain's time in Unix seconds. The latest block of an idle chain is behind the clock, and that of a
    /// development node can be far ahead of it.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn now(&self) -> Result<u64, CliError> {
        let head: Value = self.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        let time = head["timestamp"].as_str().and_then(|it| it.parse::<U64>().ok()).unwrap_or_default();
        Ok(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().max(time.to::<u64>()))
    }

    /// Calls a method and deserializes its result.
    ///
    /// # Errors
    /// Returns [`CliError::Remote`] if the request times out, or if the response is an error, too large or malformed.
    pub async fn call<T: DeserializeOwned>(&self, method: &'static str, params: Value) -> Result<T, CliError> {
        self.call_within(method, params, REQUEST_TIMEOUT).await
    }

    /// Like [`Self::call`], but returns `None` if the node does not offer the method to this client.
    ///
    /// # Errors
    /// Returns an error if the request fails for another reason, such as a timeout.
    pub async fn call_if_offered<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Value,
    ) -> Result<Option<T>, CliError> {
        let result = self.client(REQUEST_TIMEOUT)?.call_raw(method, &params).await;
        match result.and_then(|result| rpc::decode_result(method, &result)) {
            Err(ClientError::Rpc { code, .. }) if code == MISSING_ROLE || UNAVAILABLE.contains(&code) => Ok(None),
            result => result.map(Some).map_err(|error| self.error(describe_error(&error, false))),
        }
    }

    /// Like [`Self::call`], but appends `hint`, if there is one, to the node's refusal of an argument.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::call`].
    pub async fn call_with_hint<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Value,
        hint: Option<&str>,
    ) -> Result<T, CliError> {
        let result = self.client(REQUEST_TIMEOUT)?.call_raw(method, &params).await;
        result.and_then(|result| rpc::decode_result(method, &result)).map_err(|error| {
            let cause = describe_error(&error, false);
            match (error, hint) {
                (ClientError::Rpc { code: INVALID_ARGUMENT, .. }, Some(hint)) => {
                    self.error(format!("{cause}. Hint: {hint}"))
                }
                _ => self.error(cause),
            }
        })
    }

    /// Calls a method with a custom timeout.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::call`].
    pub async fn call_within<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Value,
        timeout: Duration,
    ) -> Result<T, CliError> {
        let result = self.client(timeout)?.call_raw(method, &params).await;
        let result = result.and_then(|result| rpc::decode_result(method, &result));
        result.map_err(|error| self.error(describe_error(&error, params[0]["to"] == json!(THINGS_ADDRESS))))
    }
}

/// Formats a client error like [`describe_cause`], and adds the command that helps with a precompile's error.
pub(crate) fn describe_error(error: &ClientError, is_of_things: bool) -> String {
    let cause = describe_cause(error);
    let ClientError::Rpc { data, .. } = error else { return cause };
    match revert_hint(data, is_of_things) {
        Some(hint) => format!("{cause} Hint: {hint}"),
        None => cause,
    }
}

/// Formats a client error so that it begins with its cause. The user did not choose the JSON-RPC method, so it is omitted.
pub(crate) fn describe_cause(error: &ClientError) -> String {
    match error {
        ClientError::Transport { reason, .. } if reason.starts_with("Connection refused") => {
            format!("no node is listening: {reason}. Hint: start the node, or correct its URL")
        }
        ClientError::Transport { reason, .. } => reason.clone(),
        ClientError::Rpc { code: MISSING_ROLE, message, .. } => {
            format!("{message}. Hint: pass a key from the node's --rpc.keys as --rpc http://host:port/KEY")
        }
        ClientError::Rpc { message, .. } => without_rpc_prefix(message).to_owned(),
        error => error.to_string(),
    }
}

/// Removes the prefix that a node adds for Ethereum libraries. Its argument numbers are not those of the command.
fn without_rpc_prefix(message: &str) -> &str {
    match message.split_once(": ") {
        Some((_, "")) | None => message,
        Some((prefix, cause)) if prefix == "execution reverted" || prefix.starts_with("invalid argument ") => cause,
        Some(_) => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U64;

    #[tokio::test]
    async fn explains_unreachable_node_and_invalid_url() {
        // Nothing listens on port 1.
        for (url, reason) in [
            ("http://127.0.0.1:1", "Connection refused"),
            ("http://127.0.0.1:1", "start the node"),
            ("127.0.0.1:8545", "http://127.0.0.1:8545"),
            ("localhost:8545", "http://127.0.0.1:8545"),
        ] {
            let error = Remote::new(url).call::<Value>("eth_chainId", json!([])).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    /// Returns the error of a call whose response has the given status, `Content-Length` and body.
    async fn error_of(status: u16, length: usize, body: &str) -> String {
        error_with(status, length, body, async |remote: &Remote| remote.call("eth_call", json!([])).await).await
    }

    async fn error_with(
        status: u16,
        length: usize,
        body: &str,
        call: impl AsyncFnOnce(&Remote) -> Result<U64, CliError>,
    ) -> String {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let remote = Remote::new(format!("http://{}", listener.local_addr().unwrap()));
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
            stream
        };
        tokio::join!(call(&remote), serve).0.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn hint_depends_on_the_code_and_not_on_the_text() {
        for (code, expected) in [(INVALID_ARGUMENT, "any text. Hint: retype it (node"), (-32000, "any text (node")] {
            let body =
                json!({ "jsonrpc": "2.0", "id": 0, "error": { "code": code, "message": "any text" } }).to_string();
            let call =
                async |remote: &Remote| remote.call_with_hint::<U64>("eth_call", json!([]), Some("retype it")).await;
            let error = error_with(200, body.len(), &body, call).await;
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[tokio::test]
    async fn explains_invalid_responses() {
        let data = Bytes::from(IGovernance::UnknownProposal { proposalId: Default::default() }.abi_encode());
        let revert = json!({ "jsonrpc": "2.0", "id": 0, "error": { "code": 3, "message": "reverted", "data": data } });
        for (status, body, reason) in [
            (200, revert.to_string().as_str(), "reverted Hint: `pervade governance list --all`"),
            (200, r#"{"jsonrpc":"2.0","id":0,"result":[]}"#, "unexpected response"),
            (200, "<html>", "not JSON"),
            (401, "", "--rpc.keys"),
            (403, "", "--http.vhosts"),
            (502, "", "HTTP status 502"),
        ] {
            let error = error_of(status, body.len(), body).await;
            assert!(error.contains(reason), "{error}");
        }
        let limit = rpc::RESPONSE_BYTES_MAX as usize;
        assert!(error_of(200, limit, "<html>").await.contains("not JSON"), "a response at the limit must be read");
        assert!(error_of(200, limit + 1, "<html>").await.contains("larger than"));
    }

    #[tokio::test]
    async fn error_begins_with_its_cause_and_ends_with_the_node() {
        for (code, message, cause) in [
            (3, "execution reverted: not the owner", "not the owner"),
            (3, "execution reverted", "execution reverted"),
            (3, "execution reverted: ", "execution reverted: "),
            (-32602, "invalid argument 0: limit: at most 10", "limit: at most 10"),
            (-32000, "nonce too low: next nonce 1", "nonce too low: next nonce 1"),
        ] {
            let body = json!({ "jsonrpc": "2.0", "id": 0, "error": { "code": code, "message": message } }).to_string();
            let error = error_of(200, body.len(), &body).await;
            assert!(error.starts_with(&format!("{cause} (node: http://127.0.0.1:")), "{error}");

            // The device commands call the SDK without a `Remote`.
            let error = ClientError::Rpc { method: "eth_call", code, message: message.into(), data: Bytes::new() };
            assert_eq!(CliError::from(error).to_string(), cause);
        }
        assert!(error_of(401, 0, "").await.starts_with("the API key is missing or wrong"));
    }

    #[tokio::test]
    async fn unresponsive_node_times_out() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let remote = Remote::new(format!("http://{}", listener.local_addr().unwrap()));
        let error = remote.call_within::<Value>("eth_chainId", json!([]), Duration::from_millis(10)).await.unwrap_err();
        assert!(error.to_string().starts_with("no response within 0.01 s"), "{error}");
    }

    #[test]
    fn only_tls_and_loopback_are_confidential() {
        for url in
            ["https://node.example/KEY", "http://localhost:8545", "http://:KEY@127.0.0.1:1/", "http://[::1]:8545"]
        {
            assert!(Remote::new(url).is_confidential(), "{url}");
        }
        for url in ["http://10.0.0.1:8545", "http://localhost.example", "http://localhost:1@node.example", "localhost"]
        {
            assert!(!Remote::new(url).is_confidential(), "{url}");
        }
    }

    #[test]
    fn hints_depend_on_the_error_and_the_precompile() {
        let revert = IPrecompile::NotAuthorized { caller: Address::repeat_byte(7) }.abi_encode();
        assert!(revert_hint(&revert, false).unwrap().contains("`pervade governance show` lists them"));
        assert!(revert_hint(&revert, true).unwrap().contains("names the owner"));
        let revert = IGovernance::ProposalNotOpen { status: IGovernance::ProposalStatus::Expired }.abi_encode();
        assert_eq!(revert_hint(&revert, false), None);
        assert_eq!(revert_hint(&[1], false), None);
    }
}
