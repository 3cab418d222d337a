//! Reads and verifies chain data from an untrusted node.
use crate::{
    Account, AccountProof, Call, CertifiedHeader, ChainIdentity, ClientError, Fees, Key, LightClient, LogWatch,
    PricingPolicy, ProofError, ProvedAccount, ProvedLog, ProvedReceipt, ReceiptProof, RpcClient, SignedTransaction,
    TransactionSender, ValidatorChange, light::HISTORY_ADDRESS, row_slots, rpc::request, verify_receipt, verify_row,
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, U64, keccak256};
use alloy_sol_types::SolCall;
use pervade_contracts::{IContractDatabase, addresses::CONTRACT_DATABASE_ADDRESS};
use pervade_rpc_types::{Capabilities, ValidatorsResponse};
use serde_json::{Value, json};

/// The maximum number of pages of validator set changes that one sync reads. It allows several hundred thousand
/// changes.
const PAGES_MAX: usize = 1_024;

/// A client that verifies a node's responses with a [`LightClient`].
///
/// Reads apply to the latest verified block. Call [`Self::follow`] to advance it.
///
/// # Examples
/// ```no_run
/// use alloy_primitives::Address;
/// use pervade_client::{ChainClient, ChainIdentity, ClientError, HttpRpcClient};
///
/// # async fn run(identity: ChainIdentity, address: Address) -> Result<(), ClientError> {
/// let node = HttpRpcClient::new("http://127.0.0.1:8545")?;
/// let mut chain = ChainClient::connect(node, identity, identity.genesis_hash).await?;
/// chain.follow().await?;
/// println!("verified balance: {} wei", chain.account(address, &[]).await?.balance);
/// # Ok(())
/// # }
/// ```
pub struct ChainClient<N> {
    node: N,
    light: LightClient,
    /// The light client's saved state at the start. Every later block can be verified from it.
    initial_state: Vec<u8>,
}

impl<N: RpcClient> ChainClient<N> {
    /// Starts from a trusted block hash: the genesis hash (`identity.genesis_hash`) or a checkpoint.
    ///
    /// # Errors
    /// Returns an error if the node does not have the block or returns a different one.
    pub async fn connect(node: N, identity: ChainIdentity, trusted: B256) -> Result<Self, ClientError> {
        let block = json!({ "blockHash": trusted });
        let mut certified = request::<CertifiedHeader>(&node, "pervade_getCommitCertificate", vec![block]).await;
        if let Err(ClientError::Rpc { message, .. }) = &mut certified {
            message.push_str(": use a node of this chain that has the trusted block, or trust a newer block");
        }
        let certified = certified?;
        if keccak256(&certified.header) != trusted {
            return Err(ProofError::Malformed { what: "the header of the trusted block" }.into());
        }
        let number = crate::light::decode_header(&certified.header)?.number;
        let number = json!(U64::from(number));
        // The next validator set is either new in this block or unchanged. In both cases, the hash in the header
        // verifies it.
        let mut changes: Vec<ValidatorChange> =
            request(&node, "pervade_getValidatorChanges", vec![number.clone(), number.clone()]).await?;
        let validators = match changes.pop() {
            Some(change) => change.next_validators,
            None => request::<ValidatorsResponse>(&node, "pervade_getValidators", vec![number]).await?.validators,
        };
        Ok(Self::resume(node, LightClient::new(identity, trusted, &certified.header, &validators)?))
    }

    /// Resumes from an existing light client. See [`LightClient::save`] and [`LightClient::restore`].
    pub fn resume(node: N, light: LightClient) -> Self {
        let initial_state = light.save();
        Self { node, light, initial_state }
    }

    /// Returns the light client, which holds the latest verified header.
    pub const fn light(&self) -> &LightClient {
        &self.light
    }

    /// Returns the underlying JSON-RPC client.
    pub const fn node(&self) -> &N {
        &self.node
    }

    /// Syncs the light client to the node's latest block, and returns the number of validator set changes on the way.
    ///
    /// # Errors
    /// Returns an error if a request fails or a response fails verification.
    pub async fn follow(&mut self) -> Result<usize, ClientError> {
        sync_to(&self.node, &mut self.light, json!("latest")).await
    }

    /// Returns an account and the given storage slots at the latest verified block.
    ///
    /// # Errors
    /// Returns an error if the request fails or the proof is invalid.
    pub async fn account(&self, address: Address, slots: &[B256]) -> Result<ProvedAccount, ClientError> {
        let proof = self.proof(address, slots).await?;
        Ok(proof.verify(self.light.header().state_root, address, slots)?)
    }

    async fn proof(&self, address: Address, slots: &[B256]) -> Result<AccountProof, ClientError> {
        request(&self.node, "eth_getProof", vec![json!(address), json!(slots), self.block()]).await
    }

    /// Returns the latest verified block number as a JSON-RPC parameter.
    fn block(&self) -> Value {
        json!(U64::from(self.light.header().number))
    }

    /// Returns a Contract Database row at the latest verified block, or `None` if the row does not exist.
    ///
    /// # Errors
    /// Returns an error if a request fails or the proof is invalid.
    pub async fn row(
        &self,
        database: B256,
        table: impl crate::TableName,
        key: B256,
    ) -> Result<Option<Bytes>, ClientError> {
        let table =
            table.to_word().ok_or(ProofError::Malformed { what: "the table's name, which has at most 32 bytes" })?;
        let proved = self.account(CONTRACT_DATABASE_ADDRESS, &row_slots(database, table, key)).await?;
        if let Ok(short) = verify_row(&proved.slots, &[]) {
            return Ok(short);
        }
        let call = IContractDatabase::getCall { database, table, key };
        let output = self.call(Address::ZERO, CONTRACT_DATABASE_ADDRESS, &call.abi_encode()).await?;
        let value = IContractDatabase::getCall::abi_decode_returns(&output)
            .map_err(|_| ProofError::Malformed { what: "the row's value" })?;
        Ok(verify_row(&proved.slots, &value)?)
    }

    /// Executes a read-only call at the latest verified block and returns its output.
    ///
    /// The output is **not verified**, because the node executes the call. Use [`Self::account`] or [`Self::row`] for
    /// verified reads.
    ///
    /// # Errors
    /// Returns an error if the request fails or the call reverts.
    pub async fn call(&self, from: Address, to: Address, input: &[u8]) -> Result<Bytes, ClientError> {
        let call = json!({ "from": from, "to": to, "input": Bytes::copy_from_slice(input) });
        request(&self.node, "eth_call", vec![call, self.block()]).await
    }

    /// Returns a transaction's verified receipt, or `None` if the node has none. Syncs first if the transaction's block
    /// is newer than the latest verified block.
    ///
    /// # Errors
    /// Returns an error if a request fails or a proof is invalid. Returns [`ProofError::Ancestor`] if the block is both
    /// more than 8,191 blocks old and older than this client's starting block.
    pub async fn receipt(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        Ok(self.located_receipt(transaction).await?.map(|(_, receipt)| receipt))
    }

    /// Returns a verified receipt with its block number and transaction index.
    async fn located_receipt(&mut self, transaction: B256) -> Result<Option<((u64, u64), ProvedReceipt)>, ClientError> {
        let proof: Option<ReceiptProof> =
            request(&self.node, "pervade_getReceiptProof", vec![json!(transaction)]).await?;
        let Some(proof) = proof else { return Ok(None) };
        let header = self.header(&proof.header).await?;
        Ok(Some(((header.number, proof.transaction_index.to()), verify_receipt(&proof, &header, transaction)?)))
    }

    /// Syncs the chain, returns the logs of the next blocks in order, and advances `watch`. More blocks are ready as
    /// long as `watch.next_block` is not above the head.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::receipt`]. On error, `watch` is unchanged, so the call can be retried.
    pub async fn logs(&mut self, watch: &mut LogWatch) -> Result<Vec<ProvedLog>, ClientError> {
        self.follow().await?;
        let head = self.light().header().number;
        if watch.next_block > head {
            return Ok(Vec::new());
        }
        let (transactions, last) = watch.transactions(self.node(), head).await?;
        let mut found = BTreeMap::new();
        for transaction in transactions {
            let missing = || ProofError::Log { transaction };
            let ((block, index), receipt) = self.located_receipt(transaction).await?.ok_or_else(missing)?;
            let logs = receipt.logs.into_iter().filter(|log| watch.matches(log));
            let logs: Vec<_> = logs.map(|log| ProvedLog { block, transaction, log }).collect();
            if logs.is_empty() || !(watch.next_block..=last).contains(&block) {
                return Err(missing().into());
            }
            found.insert((block, index), logs);
        }
        watch.next_block = last.saturating_add(1);
        Ok(found.into_values().flatten().collect())
    }

    /// Verifies that a header belongs to the chain.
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

    /// Verifies a header that is too old for the history contract, using the validator set of that time.
    async fn old_header(&self, header: &[u8], number: u64) -> Result<Header, ClientError> {
        let mut historical = LightClient::restore(self.light.chain(), &self.initial_state)?;
        if number > historical.header().number {
            sync_to(&self.node, &mut historical, json!(U64::from(number))).await?;
        }
        if keccak256(header) == historical.hash() {
            Ok(historical.header().clone())
        } else {
            Err(ProofError::Ancestor { number }.into())
        }
    }

    /// Returns the oldest block from which the node has all transactions and receipts. The value is not verified.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn first_block(&self) -> Result<u64, ClientError> {
        let capabilities: Capabilities = request(&self.node, "eth_capabilities", Vec::new()).await?;
        Ok(capabilities.receipts.oldest_block.to())
    }

    /// Estimates the gas of a call and adds 25%, because the state can change before the transaction is included.
    ///
    /// # Errors
    /// Returns an error if the request fails or the call reverts.
    pub async fn estimate(&self, from: Address, call: &Call) -> Result<u64, ClientError> {
        self.sender().gas_limit(from, call, None).await
    }

    /// Submits a signed transaction. Submitting a transaction that the node already has succeeds.
    ///
    /// # Errors
    /// Returns an error if the request fails or the node rejects the transaction.
    pub async fn submit(&self, raw: &Bytes) -> Result<(), ClientError> {
        self.sender().submit(raw).await
    }

    /// Signs a transaction with the account's next nonce and submits it.
    ///
    /// The fees come from [`Self::fees`], so the node cannot inflate them.
    ///
    /// # Errors
    /// Returns an error if the key fails to sign, a request fails or the node rejects the transaction.
    pub async fn send<K: Key>(
        &self,
        account: &Account<K>,
        call: &Call,
        tip: u128,
    ) -> Result<SignedTransaction, ClientError> {
        self.sender().send(account, call, self.fees(tip)).await
    }

    /// Returns fees of twice the base fee of the latest verified block, plus `tip` wei per gas.
    pub fn fees(&self, tip: u128) -> Fees {
        let base_fee = u128::from(self.light.header().base_fee_per_gas.unwrap_or_default());
        PricingPolicy::DEFAULT.fees(base_fee, tip)
    }

    const fn sender(&self) -> TransactionSender<'_, N> {
        TransactionSender::new(&self.node, PricingPolicy::DEFAULT)
    }
}

/// Advances the light client to block `to` through each validator set change, and returns the number of changes.
async fn sync_to(node: &impl RpcClient, light: &mut LightClient, to: Value) -> Result<usize, ClientError> {
    let mut changes = 0_usize;
    for _ in 0..PAGES_MAX {
        let head: CertifiedHeader = request(node, "pervade_getCommitCertificate", vec![to.clone()]).await?;
        // A head that restores the known validator set was signed by an intermediate set, so it fails until that set is
        // known.
        let failure = match light.finish(&head) {
            Ok(true) => return Ok(changes),
            Ok(false) => ProofError::Malformed { what: "the head's validator set" },
            Err(error) => error,
        };
        let from = U64::from(light.header().number.saturating_add(1));
        let page: Vec<ValidatorChange> =
            request(node, "pervade_getValidatorChanges", vec![json!(from), to.clone()]).await?;
        if page.is_empty() {
            return Err(failure.into());
        }
        for change in page {
            light.follow(&change)?;
            changes = changes.saturating_add(1);
        }
    }
    Err(ClientError::Transport {
        method: "pervade_getValidatorChanges",
        reason: "the node returned too many validator set changes".into(),
    })
}
