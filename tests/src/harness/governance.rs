//! Creates governance proposals and votes on them, as validator operators do.
use super::{Fees, Rpc, parse_quantity, sign_call};
use alloy_primitives::{Address, B256, Bytes, U256, address, keccak256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue};
use eyre::{bail, eyre};
use pervade_node::keys::compressed_public_key;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The address of the Governance precompile.
pub const GOVERNANCE: Address = address!("0000000000000000000000000000000000007104");
/// The gas limit of a vote, which is enough to enact the proposal.
const VOTE_GAS: u64 = 2_000_000;
/// The time for which a proposal is open, in seconds.
const OPEN_S: u64 = 3_600;
/// The polling interval for receipts and logs.
const POLL: Duration = Duration::from_millis(20);

alloy_sol_types::sol! {
    /// The parts of `IGovernance.sol` that the tests call.
    interface IGovernance {
        enum Action { SetValidator, SetGateway, SetParameter, SetPermission, ScheduleFork }
        function propose(Action action, bytes arguments, uint64 expiry) external returns (uint256 proposalId);
        function vote(uint256 proposalId, bool support) external;
    }
}

/// The signature of the event that is emitted when a proposal is enacted.
const ENACTED: &str = "Enacted(uint256,uint256)";

/// A change that validators vote on.
#[derive(Clone)]
pub struct Change {
    action: IGovernance::Action,
    arguments: Bytes,
}

impl Change {
    /// Sets the voting power of a validator whose account key is also its consensus key. A power of 0 removes the
    /// validator.
    pub fn power(validator: &PrivateKeySigner, power: u64) -> Self {
        Self::seat(validator.address(), validator, power)
    }

    /// Sets the consensus key and the voting power of a validator's account.
    pub fn seat(account: Address, key: &PrivateKeySigner, power: u64) -> Self {
        let arguments = (account, compressed_public_key(key), power).abi_encode_params();
        Self { action: IGovernance::Action::SetValidator, arguments: arguments.into() }
    }

    /// Sets a chain parameter.
    pub fn parameter(name: &str, value: u64) -> Self {
        let mut word = B256::ZERO;
        word[..name.len()].copy_from_slice(name.as_bytes());
        let arguments = (word, U256::from(value)).abi_encode_params();
        Self { action: IGovernance::Action::SetParameter, arguments: arguments.into() }
    }

    /// Votes on the change and waits until it is enacted. Returns the number of the enacting block.
    ///
    /// # Errors
    /// Returns the errors of [`Self::vote`] and [`enacted`].
    pub async fn pass(&self, rpc: &Rpc, voters: &[&PrivateKeySigner], time_max: Duration) -> eyre::Result<u64> {
        let proposal = self.vote(rpc, voters, time_max).await?;
        enacted(rpc, proposal, time_max).await
    }

    /// Proposes the change from the first of `voters` and votes for it from the others. Returns the proposal's ID.
    ///
    /// All voters must be funded.
    ///
    /// # Errors
    /// Returns an error if a transaction reverts or is not included in time.
    pub async fn vote(&self, rpc: &Rpc, voters: &[&PrivateKeySigner], time_max: Duration) -> eyre::Result<U256> {
        let head = rpc.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        let expiry = parse_quantity(&head["timestamp"])?.to::<u64>() + OPEN_S;
        let (first, others) = voters.split_first().ok_or_else(|| eyre!("no voters"))?;
        let propose = IGovernance::proposeCall { action: self.action, arguments: self.arguments.clone(), expiry };
        let proposed = send(rpc, first, propose.abi_encode(), time_max).await?;
        let id = parse_quantity(&proposed["logs"][0]["topics"][1])?;
        for voter in others {
            let vote = IGovernance::voteCall { proposalId: id, support: true };
            send(rpc, voter, vote.abi_encode(), time_max).await?;
        }
        Ok(id)
    }
}

/// Waits until a proposal is enacted, and returns the number of the enacting block.
///
/// A proposal that adds a validator also needs the vote of that validator's node, whose account must be funded.
///
/// # Errors
/// Returns an error if the proposal is not enacted in time.
pub async fn enacted(rpc: &Rpc, proposal: U256, time_max: Duration) -> eyre::Result<u64> {
    let topics = [keccak256(ENACTED), B256::from(proposal)];
    let filter = json!([{ "fromBlock": "earliest", "address": GOVERNANCE, "topics": topics }]);
    let started = Instant::now();
    loop {
        let logs = rpc.call("eth_getLogs", filter.clone()).await?;
        if !logs[0].is_null() {
            return Ok(parse_quantity(&logs[0]["blockNumber"])?.to());
        }
        if started.elapsed() > time_max {
            bail!("proposal {proposal} was not enacted within {time_max:?}");
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Sends a transaction to the Governance precompile and waits for its receipt.
async fn send(rpc: &Rpc, from: &PrivateKeySigner, input: Vec<u8>, time_max: Duration) -> eyre::Result<Value> {
    let chain_id = parse_quantity(&rpc.call("eth_chainId", json!([])).await?)?.to();
    let nonce = rpc.call("eth_getTransactionCount", json!([from.address(), "pending"])).await?;
    let nonce = parse_quantity(&nonce)?.to();
    let (hash, raw) = sign_call(from, chain_id, nonce, GOVERNANCE, input.into(), VOTE_GAS, Fees::default());
    rpc.call("eth_sendRawTransaction", json!([raw])).await?;
    let started = Instant::now();
    loop {
        let receipt = rpc.call("eth_getTransactionReceipt", json!([hash])).await?;
        if receipt["status"] == "0x1" {
            return Ok(receipt);
        }
        if !receipt.is_null() {
            bail!("the vote {hash} of {} failed: {receipt}", from.address());
        }
        if started.elapsed() > time_max {
            bail!("the vote {hash} of {} was not included within {time_max:?}", from.address());
        }
        tokio::time::sleep(POLL).await;
    }
}
