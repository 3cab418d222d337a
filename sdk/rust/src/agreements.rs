//! The life cycle of agreements. The node reviews offers and prepares transactions, and this module signs them.
use crate::{Account, Call, ClientError, Key, PricingPolicy, RpcClient, TransactionSender, rpc::request};
use alloc::{string::String, vec, vec::Vec};
use alloy_primitives::{Address, B256, U64, U256};
use alloy_sol_types::SolEvent;
use pervade_contracts::{IAgreements, addresses::AGREEMENTS_ADDRESS};
use pervade_rpc_types::{
    ActionRequest, AgreementAction, AgreementBill, AgreementDetails, AgreementFilter, AgreementPage, AgreementReview,
    AmendmentFile, BillPage, BillQuery, FindingSeverity, InvoiceFiles, InvoiceRequest, Mandates, NamedAccount,
    OfferFile, PreparedTransaction, ReviewFinding,
};
use serde::Deserialize;
use serde_json::{Value, json};

const SEND: &str = "eth_sendRawTransactionSync";

/// The agreements of one account. It signs whatever the node prepares, so the account must trust that node.
///
/// # Examples
/// ```no_run
/// use pervade_client::{Account, AgreementClient, HttpRpcClient, Secp256k1Key};
///
/// # async fn run(account: Account<Secp256k1Key>) -> Result<(), pervade_client::AgreementStepError> {
/// let node = HttpRpcClient::new("http://127.0.0.1:8545")?.with_timeout(std::time::Duration::from_secs(90));
/// let agreements = AgreementClient::new(node, account);
/// let review = agreements.review(7, &[]).await?;
/// println!("{}", review.summary.join("\n"));
/// agreements.accept(&review).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AgreementClient<C, K> {
    node: C,
    account: Account<K>,
}

/// The reason why a step of an agreement was not taken.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AgreementStepError {
    /// The review has these errors, or risks without an override. Nothing was signed.
    #[error("the review does not approve: {0:?}")]
    NotApproved(Vec<ReviewFinding>),
    /// The node has prepared no transaction.
    #[error("the account has nothing to sign; check its role and the agreement's status")]
    NothingToSign,
    /// A transaction passed its estimate, but failed in its block.
    #[error("transaction {0} reverted; prepare the step again")]
    Reverted(B256),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
}

#[derive(Deserialize)]
struct Receipt {
    status: U64,
    logs: Vec<ReceiptLog>,
}

#[derive(Deserialize)]
struct ReceiptLog {
    address: Address,
    topics: Vec<B256>,
}

impl<C: RpcClient, K: Key> AgreementClient<C, K> {
    /// Creates a client. A step waits for its block, so `node` needs a long timeout and no hedging.
    pub const fn new(node: C, account: Account<K>) -> Self {
        Self { node, account }
    }

    /// Reviews an offer that the account wants to make. `overrides` are the codes of the risks that it accepts.
    ///
    /// # Errors
    /// Returns an error if the request fails or the offer is malformed.
    pub async fn draft(&self, offer: &OfferFile, overrides: &[&str]) -> Result<AgreementReview, ClientError> {
        let draft = json!({ "offer": offer, "account": self.account.address(), "overrides": overrides });
        request(&self.node, "pervade_draftAgreement", vec![draft]).await
    }

    /// Makes the offer that [`Self::draft`] has reviewed, and returns the agreement's number.
    ///
    /// # Errors
    /// Returns an error if the review does not approve, or if a transaction fails.
    pub async fn offer(&self, draft: &AgreementReview) -> Result<u64, AgreementStepError> {
        let logs = self.send(approved(draft)?).await?;
        let id =
            logs.iter().filter(|log| log.address == AGREEMENTS_ADDRESS).find_map(|log| match log.topics.as_slice() {
                [event, id, ..] if *event == IAgreements::Offered::SIGNATURE_HASH => {
                    U256::from_be_bytes(id.0).try_into().ok()
                }
                _ => None,
            });
        id.ok_or_else(|| {
            ClientError::Transport { method: SEND, reason: String::from("no receipt has an offer") }.into()
        })
    }

    /// Reviews a change, a correction or an end that the account wants to propose.
    ///
    /// # Errors
    /// Returns an error if the request fails, or if the amendment does not fit the agreement.
    pub async fn draft_amendment(
        &self,
        agreement: u64,
        amendment: &AmendmentFile,
        overrides: &[&str],
    ) -> Result<AgreementReview, ClientError> {
        let account = self.account.address();
        let draft =
            json!({ "agreement": agreement, "amendment": amendment, "account": account, "overrides": overrides });
        request(&self.node, "pervade_draftAmendment", vec![draft]).await
    }

    /// Proposes what [`Self::draft_amendment`] has reviewed. The review's `awaited` must still sign it.
    ///
    /// # Errors
    /// Returns an error if the review does not approve, or if a transaction fails.
    pub async fn amend(&self, draft: &AgreementReview) -> Result<(), AgreementStepError> {
        self.send(approved(draft)?).await.map(drop)
    }

    /// Reviews one of the pending amendments by its hash, for [`Self::accept`].
    ///
    /// # Errors
    /// Returns an error if the request fails, or if the amendment is not pending.
    pub async fn review_amendment(
        &self,
        agreement: u64,
        offer_hash: B256,
        overrides: &[&str],
    ) -> Result<AgreementReview, ClientError> {
        let account = self.account.address();
        let query =
            json!({ "agreement": agreement, "offerHash": offer_hash, "account": account, "overrides": overrides });
        request(&self.node, "pervade_reviewAgreement", vec![query]).await
    }

    /// Reviews the other party's offer, or the only amendment that waits for the account.
    /// `overrides` are the codes of the risks that the account accepts.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn review(&self, agreement: u64, overrides: &[&str]) -> Result<AgreementReview, ClientError> {
        let query = json!({ "agreement": agreement, "account": self.account.address(), "overrides": overrides });
        request(&self.node, "pervade_reviewAgreement", vec![query]).await
    }

    /// Signs exactly what was reviewed, and funds any escrow. The review's `awaited` must still sign it.
    ///
    /// # Errors
    /// Returns an error if the review does not approve, or if a transaction fails.
    pub async fn accept(&self, review: &AgreementReview) -> Result<(), AgreementStepError> {
        self.send(approved(review)?).await.map(drop)
    }

    /// Takes any other step, such as a notice or a withdrawal, and returns the accounts that must still act. The client
    /// fills in the step's `account`.
    ///
    /// # Errors
    /// Returns an error if the account cannot take the step, or if a transaction fails.
    pub async fn act(&self, step: ActionRequest) -> Result<Vec<NamedAccount>, AgreementStepError> {
        let step = json!(ActionRequest { account: self.account.address(), ..step });
        let action: AgreementAction = request(&self.node, "pervade_prepareAgreementAction", vec![step]).await?;
        self.send(&action.transactions).await.map(|_| action.waits_for)
    }

    /// Returns a page of agreements, newest first.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn list(&self, filter: &AgreementFilter) -> Result<AgreementPage, ClientError> {
        request(&self.node, "pervade_getAgreements", vec![json!(filter)]).await
    }

    /// Returns a page of bills, corrections and fees.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn bills(&self, filter: &AgreementFilter) -> Result<BillPage, ClientError> {
        request(&self.node, "pervade_getBills", vec![json!(filter)]).await
    }

    /// Returns the company for which the account acts, and the rights of its colleagues.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn mandates(&self) -> Result<Mandates, ClientError> {
        request(&self.node, "pervade_getMandates", vec![json!({ "account": self.account.address() })]).await
    }

    /// Returns an agreement, with the steps that the account can take.
    ///
    /// # Errors
    /// Returns an error if the request fails or the agreement does not exist.
    pub async fn get(&self, agreement: u64) -> Result<AgreementDetails, ClientError> {
        let query = json!({ "agreement": agreement, "account": self.account.address() });
        request(&self.node, "pervade_getAgreement", vec![query]).await
    }

    /// Returns the bill of one item for one period.
    ///
    /// # Errors
    /// Returns an error if the request fails, or if the client may not read the item's sources.
    pub async fn bill(&self, query: &BillQuery) -> Result<AgreementBill, ClientError> {
        request(&self.node, "pervade_getAgreementBill", vec![json!(query)]).await
    }

    /// Returns the proof of a bill, as the JSON that `pervade verify` reads.
    ///
    /// # Errors
    /// Returns the errors of [`Self::bill`], or an error if the period is undecided.
    pub async fn proof(&self, query: &BillQuery) -> Result<Value, ClientError> {
        request(&self.node, "pervade_getAgreementProof", vec![json!(query)]).await
    }

    /// Returns the invoice of a period, a correction or a fee.
    ///
    /// # Errors
    /// Returns an error if the request fails, the period is not settled, or a required detail is missing.
    pub async fn invoice(&self, query: &InvoiceRequest) -> Result<InvoiceFiles, ClientError> {
        request(&self.node, "pervade_getInvoice", vec![json!(query)]).await
    }

    /// Sends each transaction after the previous one has succeeded, and returns all their logs.
    async fn send(&self, transactions: &[PreparedTransaction]) -> Result<Vec<ReceiptLog>, AgreementStepError> {
        if transactions.is_empty() {
            return Err(AgreementStepError::NothingToSign);
        }
        let sender = TransactionSender::new(&self.node, PricingPolicy::DEFAULT);
        let mut logs = Vec::new();
        for PreparedTransaction { to, data, value, .. } in transactions {
            let mut call = Call { to: (*to).into(), value: *value, input: data.clone(), gas_limit: 0 };
            call.gas_limit = sender.gas_limit(self.account.address(), &call, None).await?;
            let signed = sender.sign(&self.account, &call, sender.suggested_fees().await?).await?;
            let receipt: Receipt = request(&self.node, SEND, vec![json!(signed.raw)]).await?;
            if receipt.status.is_zero() {
                return Err(AgreementStepError::Reverted(signed.hash));
            }
            logs.extend(receipt.logs);
        }
        Ok(logs)
    }
}

fn approved(review: &AgreementReview) -> Result<&[PreparedTransaction], AgreementStepError> {
    if review.is_approved {
        return Ok(&review.transactions);
    }
    let open = review.findings.iter().filter(|it| it.severity != FindingSeverity::Note && !it.is_overridden);
    Err(AgreementStepError::NotApproved(open.cloned().collect()))
}
