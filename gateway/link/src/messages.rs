//! The messages in both directions.
use crate::{LinkRules, Update, Wire};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, Signature, eip191_hash_message};
use pervade_rpc_types::{GatewayStatus, RelayedMessage, SignedStreamMessage};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// A message from a gateway.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToNode {
    /// The response to the challenge.
    Hello(Hello),
    /// A call that expects a reply.
    Call(Call),
    /// A message for other gateways. Delivery is best effort.
    Relay(RelayMessage),
    /// The gateway's status, which the node shows to its operator.
    Status(Box<GatewayStatus>),
    /// Starts or stops updates for the blocks that do not concern the gateway.
    Follow(bool),
    /// A keepalive.
    Alive,
}

/// A message from a node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToGateway {
    /// The first message.
    Challenge(Challenge),
    /// New blocks.
    Update(Box<Update>),
    /// The result of a call.
    Reply {
        /// The ID of the call.
        id: u64,
        /// The JSON-RPC result or error.
        result: Result<Box<RawValue>, CallError>,
        /// Whether the call [is private](Call::is_private).
        #[serde(skip)]
        is_private: bool,
    },
    /// Messages of other gateways.
    Relayed(Vec<Relayed>),
    /// The reason why the link ends.
    Closed(String),
    /// A keepalive.
    Alive,
}

impl Wire for ToNode {
    const KEEPALIVE: Self = Self::Alive;

    fn is_private(&self) -> bool {
        matches!(self, Self::Call(call) if call.is_private())
    }
}

impl Wire for ToGateway {
    const KEEPALIVE: Self = Self::Alive;

    fn is_private(&self) -> bool {
        matches!(self, Self::Reply { is_private: true, .. })
    }
}

/// A random value that a gateway signs to prove its account.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Challenge(pub B256);

impl Challenge {
    /// Returns the hash to sign. It is that of an EIP-191 text, so a node cannot obtain any other signature.
    pub fn digest(self) -> B256 {
        eip191_hash_message(format!("Pervade gateway link {}", self.0))
    }
}

/// A gateway's identity and interests.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Hello {
    /// The gateway's account.
    pub account: Address,
    /// That account's signature (r, s, v) of the challenge.
    pub signature: FixedBytes<65>,
    /// The owners that the gateway serves, or `None` if it serves anyone.
    pub tenants: Option<Vec<Address>>,
    /// The tenants that need a funded allowance.
    pub payers: Vec<Address>,
    /// The rules that the gateway knows.
    pub rules: Vec<LinkRules>,
}

impl Hello {
    /// Returns whether the account has signed the challenge.
    pub fn answers(&self, challenge: Challenge) -> bool {
        Signature::from_raw_array(&self.signature.0)
            .and_then(|signature| signature.recover_address_from_prehash(&challenge.digest()))
            .is_ok_and(|signer| signer == self.account)
    }

    /// Returns whether the gateway serves an owner.
    pub fn serves(&self, owner: Address) -> bool {
        self.tenants.as_ref().is_none_or(|tenants| tenants.contains(&owner))
    }
}

/// A call of a JSON-RPC method, or of one of the `link_*` queries.
#[derive(Debug, Serialize, Deserialize)]
pub struct Call {
    /// The number that the reply repeats.
    pub id: u64,
    /// The name of the method.
    pub method: String,
    /// The array of parameters.
    pub params: Box<RawValue>,
    /// The nonce of a pipelined transaction. The node rejects the call if it lacks an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
}

impl Call {
    /// Returns whether the call or its reply carries the content of a private stream.
    pub fn is_private(&self) -> bool {
        self.method.contains("Private")
            || (self.method == "pervade_getThings" && self.params.get().contains("privateStream"))
    }
}

/// A JSON-RPC error.
#[derive(Debug, Serialize, Deserialize)]
pub struct CallError {
    /// The error code.
    pub code: i64,
    /// The error message.
    pub message: String,
}

/// A signed message for other gateways.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RelayMessage {
    /// An encoded response, for the gateways of its request.
    Response(Bytes),
    /// A message for the gateways of a stream.
    Stream(SignedStreamMessage),
}

/// A [`RelayMessage`] that the node has verified.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Relayed {
    /// An encoded response.
    Response(Bytes),
    /// A message of another gateway of a stream.
    Stream(RelayedMessage),
}
