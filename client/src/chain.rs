//! [`Chain`]: a chain through a node that is not trusted.
use crate::{
    Account, AccountProof, Call, CertifiedHeader, ChainIdentity, ClientError, Fees, Key, LightClient, Node, ProofError,
    ProvedAccount, ProvedReceipt, ReceiptProof, SignedTransaction, ValidatorChange, ValidatorConfig,
    light::HISTORY_ADDRESS, node::read, row_slots, verify_row,
};
use alloc::{vec, vec::Vec};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, U64, keccak256};
use alloy_sol_types::SolCall;
use pervade_contracts::{IContractDatabase, addresses::CONTRACT_DATABASE_ADDRESS, limits::TRANSACTION_GAS_MAX};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// Pages of validator changes that one walk reads: some hundred thousand changes, more than any network makes.
const PAGES_MAX: usize = 1_024;

/// A chain as a node shows it, as far as it is proved.
pub struct Chain<N> {
    node: N,
    light: LightClient,
    /// [`LightClient::save`] where it began: from there on all blocks can be proved.
    begun: Vec<u8>,
}

#[derive(Deserialize)]
struct Validators {
    validators: Vec<ValidatorConfig>,
}

#[derive(Deserialize)]
struct Capabilities {
    receipts: Kept,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Kept {
    oldest_block: U64,
}

impl<N: Node> Chain<N> {
    /// Begins at a block whose hash is trusted: the genesis block (`identity.genesis_hash`), or a checkpoint.
    ///
    /// # Errors
    /// The node does not know the block, or shows another one.
    pub async fn begin(node: N, identity: ChainIdentity, trusted: B256) -> Result<Self, ClientError> {
        let block = json!({ "blockHash": trusted });
        let mut shown = ask::<CertifiedHeader>(&node, "pervade_getCommitCertificate", vec![block]).await;
        if let Err(ClientError::Refused { message, .. }) = &mut shown {
            message.push_str(": ask a node of this chain that has the trusted block, or trust a newer one");
        }
        let shown = shown?;
        if keccak256(&shown.header) != trusted {
            return Err(ProofError::Malformed { what: "the header of the trusted block" }.into());
        }
        let number = crate::light::decode_header(&shown.header)?.number;
        let number = json!(U64::from(number));
        // The set that the header names, whichever of the two it is: its hash decides.
        let mut changes: Vec<ValidatorChange> =
            ask(&node, "pervade_getValidatorChanges", vec![number.clone(), number.clone()]).await?;
        let validators = match changes.pop() {
            Some(change) => change.next_validators,
            None => ask::<Validators>(&node, "pervade_getValidators", vec![number]).await?.validators,
        };
        Ok(Self::resume(node, LightClient::new(identity, trusted, &shown.header, &validators)?))
    }

    /// Goes on where a client was: see [`LightClient::save`] and [`LightClient::restore`].
    pub fn resume(node: N, light: LightClient) -> Self {
        let begun = light.save();
        Self { node, light, begun }
    }

    /// What is believed.
    pub const fn light(&self) -> &LightClient {
        &self.light
    }

    /// The node that is asked.
    pub const fn node(&self) -> &N {
        &self.node
    }

    /// Walks to the head that the node shows. Answers how often the validators changed on the way.
    ///
    /// # Errors
    /// The node does not answer, or shows what is not proved.
    pub async fn follow(&mut self) -> Result<usize, ClientError> {
        walk(&self.node, &mut self.light, json!("latest")).await
    }

    /// An account and some of its slots, at the block that is believed.
    ///
    /// # Errors
    /// The node does not answer, or what it says is not proved.
    pub async fn account(&self, address: Address, slots: &[B256]) -> Result<ProvedAccount, ClientError> {
        let proof = self.proof(address, slots).await?;
        Ok(proof.verify(self.light.header().state_root, address, slots)?)
    }

    async fn proof(&self, address: Address, slots: &[B256]) -> Result<AccountProof, ClientError> {
        ask(&self.node, "eth_getProof", vec![json!(address), json!(slots), self.block()]).await
    }

    /// The block that is believed, as an argument.
    fn block(&self) -> Value {
        json!(U64::from(self.light.header().number))
    }

    /// A value of the Contract Database at the block that is believed; `None` if there is no such row.
    ///
    /// # Errors
    /// The node does not answer, or what it says is not proved.
    pub async fn row(&self, database: B256, table: B256, key: B256) -> Result<Option<Bytes>, ClientError> {
        let proved = self.account(CONTRACT_DATABASE_ADDRESS, &row_slots(database, table, key)).await?;
        if let Ok(short) = verify_row(&proved.slots, &[]) {
            return Ok(short);
        }
        let call = IContractDatabase::getCall { database, table, key };
        let answer = self.call(Address::ZERO, CONTRACT_DATABASE_ADDRESS, &call.abi_encode()).await?;
        let value = IContractDatabase::getCall::abi_decode_returns(&answer)
            .map_err(|_| ProofError::Malformed { what: "a value" })?;
        Ok(verify_row(&proved.slots, &value)?)
    }

    /// The output of a read-only call at the block that is believed. **Not proved**: the node executes it. [`Self::account`] and
    /// [`Self::row`] read state with proofs.
    ///
    /// # Errors
    /// The node does not answer, or the call reverts.
    pub async fn call(&self, from: Address, to: Address, input: &[u8]) -> Result<Bytes, ClientError> {
        let call = json!({ "from": from, "to": to, "input": Bytes::copy_from_slice(input) });
        ask(&self.node, "eth_call", vec![call, self.block()]).await
    }

    /// What came of a transaction; `None` if the node knows of none. Walks on if its block is ahead of what is believed.
    ///
    /// # Errors
    /// The node does not answer, or what it says is not proved. [`ProofError::Ancestor`]: the block is more than 8,191 before the
    /// head, and before the one that this client began with.
    pub async fn receipt(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        Ok(self.located_receipt(transaction).await?.map(|(_, receipt)| receipt))
    }

    /// A receipt with its proved position: block number and transaction index.
    pub(crate) async fn located_receipt(
        &mut self,
        transaction: B256,
    ) -> Result<Option<((u64, u64), ProvedReceipt)>, ClientError> {
        let proof: Option<ReceiptProof> = ask(&self.node, "pervade_getReceiptProof", vec![json!(transaction)]).await?;
        let Some(proof) = proof else { return Ok(None) };
        let header = self.header(&proof.header).await?;
        Ok(Some(((header.number, proof.transaction_index.to()), proof.verify(&header, transaction)?)))
    }

    /// Proves that a header is the chain's.
    async fn header(&mut self, header: &[u8]) -> Result<Header, ClientError> {
        let number = crate::light::decode_header(header)?.number;
        if number > self.light.header().number {
            self.follow().await?;
        }
        if keccak256(header) == self.light.hash() {
            return Ok(self.light.header().clone());
        }
        let Some(slot) = self.light.history_slot(number) else { return self.old_header(header, number).await };
        let proof = self.proof(HISTORY_ADDRESS, &[slot]).await?;
        Ok(self.light.ancestor(header, &proof)?)
    }

    /// Proves a header that the chain itself has forgotten, by the validators that were in office then.
    async fn old_header(&self, header: &[u8], number: u64) -> Result<Header, ClientError> {
        let mut then = LightClient::restore(self.light.chain(), &self.begun)?;
        if number > then.header().number {
            walk(&self.node, &mut then, json!(U64::from(number))).await?;
        }
        if keccak256(header) == then.hash() {
            Ok(then.header().clone())
        } else {
            Err(ProofError::Ancestor { number }.into())
        }
    }

    /// The block from which on the node has all transactions and receipts. This is its word.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn first_block(&self) -> Result<u64, ClientError> {
        let found: Capabilities = ask(&self.node, "eth_capabilities", Vec::new()).await?;
        Ok(found.receipts.oldest_block.to())
    }

    /// Gas that a call would take now, and a quarter more: what others do meanwhile may make it dearer.
    ///
    /// # Errors
    /// The node does not answer, or the call reverts.
    pub async fn estimate(&self, from: Address, call: &Call) -> Result<u64, ClientError> {
        let mut request = json!({ "from": from, "value": call.value, "input": call.input });
        if let (Some(to), Some(fields)) = (call.to.to(), request.as_object_mut()) {
            fields.insert("to".into(), json!(to));
        }
        let gas: U64 = ask(&self.node, "eth_estimateGas", vec![request]).await?;
        let gas = gas.to::<u64>();
        Ok(gas.saturating_add(gas / 4).min(TRANSACTION_GAS_MAX))
    }

    /// Gives a signed transaction to the node. That it has it already is no error.
    ///
    /// # Errors
    /// The node does not answer, or refuses the transaction.
    pub async fn submit(&self, raw: &Bytes) -> Result<(), ClientError> {
        let sent = ask::<B256>(&self.node, "eth_sendRawTransaction", vec![json!(raw)]).await;
        let Err(refused @ ClientError::Refused { .. }) = sent else { return sent.map(|_| ()) };
        // It may be in the pool, or in a block already: the answer to an earlier try was lost.
        let known = self.node.call("eth_getTransactionByHash", vec![json!(keccak256(raw))]).await?;
        if known.is_null() { Err(refused) } else { Ok(()) }
    }

    /// Signs a transaction with the account's next nonce, and gives it to the node. Its fee follows from the header that is
    /// believed, not from what the node would like: twice the base fee at most, and `tip` wei per gas.
    ///
    /// # Errors
    /// The key does not sign, or the node refuses the transaction.
    pub async fn send<K: Key>(
        &self,
        account: &Account<K>,
        call: &Call,
        tip: u128,
    ) -> Result<SignedTransaction, ClientError> {
        let pending = vec![json!(account.address()), json!("pending")];
        let nonce: U64 = ask(&self.node, "eth_getTransactionCount", pending).await?;
        let signed = account.sign(call, nonce.to(), self.fees(tip))?;
        self.submit(&signed.raw).await?;
        Ok(signed)
    }

    /// Fees that a transaction is taken at for some blocks to come.
    pub fn fees(&self, tip: u128) -> Fees {
        let base_fee = u128::from(self.light.header().base_fee_per_gas.unwrap_or_default());
        Fees { max_fee_per_gas: base_fee.saturating_mul(2).saturating_add(tip), max_priority_fee_per_gas: tip }
    }
}

/// Walks from change to change of the validators to a later block. Answers how many there were.
async fn walk(node: &impl Node, light: &mut LightClient, to: Value) -> Result<usize, ClientError> {
    let mut changes = 0_usize;
    for _ in 0..PAGES_MAX {
        let head: CertifiedHeader = ask(node, "pervade_getCommitCertificate", vec![to.clone()]).await?;
        // A head that names the known validators again, after others, is signed by those: it is refused until they are known.
        let refusal = match light.finish(&head) {
            Ok(true) => return Ok(changes),
            Ok(false) => ProofError::Malformed { what: "a head that names unknown validators" },
            Err(error) => error,
        };
        let from = U64::from(light.header().number.saturating_add(1));
        let page: Vec<ValidatorChange> =
            ask(node, "pervade_getValidatorChanges", vec![json!(from), to.clone()]).await?;
        if page.is_empty() {
            return Err(refusal.into());
        }
        for change in page {
            light.follow(&change)?;
            changes = changes.saturating_add(1);
        }
    }
    Err(ClientError::Node {
        method: "pervade_getValidatorChanges",
        reason: "changes of the validator set without end".into(),
    })
}

pub(crate) async fn ask<T: DeserializeOwned>(
    node: &impl Node,
    method: &'static str,
    params: Vec<Value>,
) -> Result<T, ClientError> {
    read(method, node.call(method, params).await?)
}
