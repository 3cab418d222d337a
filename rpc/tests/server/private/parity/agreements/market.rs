//! Makes agreements with `SumTerms.sol` between the fixture's members, and plays their agents.
use super::super::*;
use pervade_agreements::{Agreement, AgreementError, Evaluation, EvaluationOptions};
use pervade_billing::Terms;
use pervade_contracts::{
    IThings::{KeyType, TrustLevel},
    agreements::{AGREEMENTS_ADDRESS, Annex, Bearer, IAgreements, Item, Money, Offer, SharedStream, Source, Timing},
};
use pervade_rpc_types::{AgreementAction, AgreementBill, AgreementDetails, AgreementReview, PreparedTransaction};

pub(super) const TERMS: &str = include_str!("../../../../../../tests/contracts/SumTerms.hex");
/// The start of the year 2100. The stages that a node shows depend on the host's clock unless the chain is ahead of it.
pub(super) const FUTURE: u64 = 4_102_444_800;
pub(super) const PUBLIC: usize = 0;
pub(super) const PRIVATE: usize = 1;

pub(super) struct Market {
    pub(super) fixture: Fixture,
    /// The start of two periods of an hour, in Unix seconds.
    pub(super) start: u64,
    terms: (Address, B256),
    /// A change to each item of the next offers.
    pub(super) change_item: fn(&mut Item),
    /// The details in the annex of the next offers.
    pub(super) details: Value,
}

impl Market {
    pub(super) async fn new(member: u32, start: u64) -> Self {
        Self::with_terms(member, start, hex::decode(TERMS.trim()).unwrap()).await
    }

    pub(super) async fn with_terms(member: u32, start: u64, code: Vec<u8>) -> Self {
        Self::on(Fixture::with_twins(member).await, start, code).await
    }

    /// Like [`Self::new`], on a chain that can activate the test version.
    pub(super) async fn upgradable(start: u64) -> Self {
        Self::on_network(start, |network| network.test_version = true).await
    }

    /// Like [`Self::new`], on a chain with a changed genesis.
    pub(super) async fn on_network(start: u64, change: fn(&mut NetworkParams)) -> Self {
        let mut config = config();
        config.limits.call_time_max = std::time::Duration::from_secs(120);
        let fixture = Fixture::start_on(OWNER, true, config, change).await;
        Self::on(Fixture::add_twins(fixture).await, start, hex::decode(TERMS.trim()).unwrap()).await
    }

    pub(super) async fn on(fixture: Fixture, start: u64, code: Vec<u8>) -> Self {
        let hash =
            Terms::from_creation_code(code.clone().into(), pervade_contracts::Rules::LATEST).unwrap().code_hash();
        let receipt = fixture.transact(&signer(), TxKind::Create, U256::ZERO, code).await;
        let terms = (receipt["contractAddress"].as_str().unwrap().parse().unwrap(), hash);
        let market = Self { fixture, start, terms, change_item: |_| (), details: json!({"title": "Sums"}) };
        market.wait_until(0);
        market
    }

    pub(super) fn wait_until(&self, minute: u64) {
        self.fixture.wait(self.start + 60 * minute - self.fixture.now_ms() / 1_000);
    }

    /// Returns a message whose number is its value, and which is ten minutes later than the previous one.
    pub(super) fn report(&self, device: u32, value: i64) -> Report {
        Report::valid(device, value, [(self.start + 600 * value as u64) * 1_000; 2])
    }

    pub(super) async fn deliver(&mut self, device: u32, values: impl IntoIterator<Item = i64>) {
        let reports = Vec::from_iter(values.into_iter().map(|value| self.report(device, value)));
        self.fixture.deliver(&reports).await;
    }

    pub(super) fn source(&self, path: usize, device: u32) -> Source {
        let [thing, tag] = self.fixture.twins(device);
        let signs = device == SIGNING;
        Source {
            thing: [thing, self.fixture.stream][path],
            device: [B256::ZERO, tag][path],
            mappingId: self.fixture.mapping,
            subject: B256::ZERO,
            property: keccak256("urn:t"),
            minTrustLevel: if signs { TrustLevel::Device } else { TrustLevel::Gateway },
            keyType: if signs { KeyType::Secp256k1 } else { KeyType::None },
            key: if signs { device_public_key().into() } else { Default::default() },
        }
    }

    /// Offers an agreement on account with one item for each device, and returns its ID.
    pub(super) async fn offer(&self, path: usize, devices: &[u32], change: impl FnOnce(&mut Offer)) -> u64 {
        let item = |device: &u32| Item {
            name: format!("Household {device}"),
            highest: 1_000,
            sources: vec![self.source(path, *device)],
            ..Default::default()
        };
        let supplier = signer().address();
        let mut items = Vec::from_iter(devices.iter().map(item));
        items.iter_mut().for_each(self.change_item);
        let shared = SharedStream { stream: self.fixture.stream, device: B256::ZERO, from: 0, until: 0 };
        let mut offer = Offer {
            proposer: supplier,
            supplier,
            customer: reader_key().address(),
            payees: vec![supplier],
            arbiter: arbiter_key().address(),
            referee: Address::ZERO,
            terms: self.terms.0,
            termsHash: self.terms.1,
            annexRoot: B256::ZERO,
            annexBytes: 0,
            itemCount: items.len() as u32,
            maxReadings: 100,
            things: items.iter().filter(|_| path == PUBLIC).map(|item| item.sources[0].thing).collect(),
            streams: Vec::from_iter((path == PRIVATE).then_some(shared)),
            isConfidential: false,
            timing: Timing {
                expiry: self.fixture.now_ms() / 1_000 + 600,
                boundaries: vec![self.start, self.start + 3_600, self.start + 7_200],
                earlyEnd: 0,
                minimumEnd: 0,
                noticeSeconds: 0,
                marginSeconds: 3_600,
                waitingSeconds: 1,
                responseSeconds: 1,
                rulingSeconds: 86_400,
                correctionSeconds: 86_400,
            },
            money: Money {
                token: Address::ZERO,
                currency: (*b"EUR").into(),
                maxCharge: 1_000 * items.len() as u128,
                maxCredit: 0,
                gapBearer: Bearer::Neither,
                arbitrationDeposit: 10_u128.pow(16),
            },
            amendment: Default::default(),
        };
        change(&mut offer);
        let salt = B256::repeat_byte((!offer.is_public()).into());
        let annex = Annex { salt, details: self.details.to_string(), items };
        let encoded = annex.encode().unwrap();
        let mut published = Vec::new();
        offer.annexRoot = annex.root();
        if offer.is_public() {
            offer.annexBytes = encoded.len() as u32;
            published = encoded;
        } else {
            self.fixture.records.put(offer.offer_hash(), AgreementRecord::Items, &encoded).unwrap();
        }
        let value = offer.funding(supplier, 0, 1).value;
        let call =
            IAgreements::proposeCall { offer, periods: 1, annex: published.into(), reviewed: Default::default() };
        self.pay(&signer(), value, &call).await;
        self.fixture.node.rpc.agreements.view(&IAgreements::agreementCountCall {}).unwrap()
    }

    pub(super) async fn accept(&self, id: u64) {
        let offer = self.offer_of(id);
        let value = offer.funding(offer.customer, 0, 1).value;
        self.pay(&reader_key(), value, &IAgreements::acceptCall { offer, periods: 1, reviewed: Default::default() })
            .await;
    }

    /// Like [`Self::offer`], and puts the agreement in force.
    pub(super) async fn agree(&self, path: usize, devices: &[u32], change: impl FnOnce(&mut Offer)) -> u64 {
        let id = self.offer(path, devices, change).await;
        self.start(id).await;
        id
    }

    async fn start(&self, id: u64) {
        self.accept(id).await;
        self.send(&arbiter_key(), &IAgreements::consentCall { offer: self.offer_of(id), reviewed: Default::default() })
            .await;
    }

    pub(super) async fn pay(&self, key: &PrivateKeySigner, value: U256, call: &impl SolCall) {
        self.fixture.transact(key, TxKind::Call(AGREEMENTS_ADDRESS), value, call.abi_encode()).await;
    }

    pub(super) async fn send(&self, key: &PrivateKeySigner, call: &impl SolCall) {
        self.pay(key, U256::ZERO, call).await;
    }

    pub(super) fn get(&self, id: u64) -> Agreement {
        self.fixture.node.rpc.agreements.get(id).unwrap()
    }

    pub(super) fn offer_of(&self, id: u64) -> Offer {
        self.get(id).offer.as_ref().clone()
    }

    pub(super) fn evaluate(&self, id: u64, options: EvaluationOptions) -> Result<Evaluation, AgreementError> {
        self.fixture.node.rpc.agreements.evaluate(&self.get(id), options)
    }

    /// Returns the amounts due and held that an agent would state now.
    pub(super) fn amounts(&self, id: u64) -> (i128, u128) {
        let amount = self.evaluate(id, Default::default()).unwrap().statement.amounts.remove(0);
        (amount.due, amount.held)
    }

    /// Makes both parties state an evaluation.
    pub(super) async fn state(&self, id: u64, evaluation: &Evaluation) {
        let stage = self.get(id).periods[usize::from(evaluation.period)].state.stage;
        for key in [signer(), reader_key()] {
            let Evaluation { period, statement, basis, .. } = evaluation.clone();
            let offer = self.offer_of(id);
            self.send(&key, &IAgreements::stateCall { offer, period, party: key.address(), stage, statement, basis })
                .await;
        }
    }

    pub(super) async fn settle(&self, id: u64) {
        self.state(id, &self.evaluate(id, Default::default()).unwrap()).await;
    }

    /// Starts the waiting time of the first period with one step, closes it with two, and disputes it with three.
    pub(super) async fn proceed(&self, id: u64, steps: usize) {
        for _ in 0..steps {
            self.take(&signer(), json!({"kind": "proceed", "agreement": id, "period": 0})).await;
            let has_passed = |_| {
                self.fixture.wait(2);
                self.get(id).periods[0].state.hasPassed
            };
            assert!((0..30).any(has_passed));
        }
    }

    /// Prepares a step, sends its transactions, and returns its label.
    pub(super) async fn take(&self, key: &PrivateKeySigner, mut request: Value) -> String {
        request["account"] = json!(key.address());
        let action: AgreementAction = self.call("pervade_prepareAgreementAction", request).await;
        self.sign(key, &action.transactions).await;
        action.label
    }

    async fn sign(&self, key: &PrivateKeySigner, transactions: &[PreparedTransaction]) {
        assert!(!transactions.is_empty());
        for it in transactions {
            self.fixture.transact(key, it.to.into(), it.value, it.data.to_vec()).await;
        }
    }

    /// Signs what a draft or a review prepares, whatever its findings.
    async fn approve(&self, key: &PrivateKeySigner, method: &str, request: Value) -> AgreementReview {
        let review = self.overridden(key, method, request).await;
        self.sign(key, &review.transactions).await;
        review
    }

    async fn overridden(&self, key: &PrivateKeySigner, method: &str, mut request: Value) -> AgreementReview {
        request["account"] = json!(key.address());
        let mut review: AgreementReview = self.call(method, request.clone()).await;
        if !review.is_approved {
            request["overrides"] = json!(Vec::from_iter(review.findings.iter().map(|it| &it.code)));
            review = self.call(method, request).await;
        }
        assert!(review.is_approved, "{:#?}", review.findings);
        review
    }

    /// Lets the supplier propose an offer file, puts the agreement in force, and returns its ID.
    pub(super) async fn agree_to_file(&self, offer: Value) -> u64 {
        self.agree_to_changed_file(offer, |_| ()).await
    }

    /// Like [`Self::agree_to_file`], for a supplier that changes the offer after the draft.
    pub(super) async fn agree_to_changed_file(&self, offer: Value, change: fn(&mut Offer)) -> u64 {
        let mut review = self.overridden(&signer(), "pervade_draftAgreement", json!({"offer": offer})).await;
        for transaction in &mut review.transactions {
            if let Ok(mut call) = IAgreements::proposeCall::abi_decode(&transaction.data) {
                change(&mut call.offer);
                transaction.data = call.abi_encode().into();
            }
        }
        self.sign(&signer(), &review.transactions).await;
        let id = self.fixture.node.rpc.agreements.view(&IAgreements::agreementCountCall {}).unwrap();
        self.start(id).await;
        id
    }

    /// Lets a party propose an offer file, and returns the ID of the agreement.
    pub(super) async fn offer_file(&self, key: &PrivateKeySigner, offer: Value) -> u64 {
        self.approve(key, "pervade_draftAgreement", json!({"offer": offer})).await;
        self.fixture.node.rpc.agreements.view(&IAgreements::agreementCountCall {}).unwrap()
    }

    /// Lets a party propose an amendment file, and returns its review.
    pub(super) async fn propose(&self, key: &PrivateKeySigner, id: u64, amendment: Value) -> AgreementReview {
        self.approve(key, "pervade_draftAmendment", json!({"agreement": id, "amendment": amendment})).await
    }

    /// Lets an account sign the amendment that waits for it, and returns its review.
    pub(super) async fn countersign(&self, key: &PrivateKeySigner, id: u64) -> AgreementReview {
        self.approve(key, "pervade_reviewAgreement", json!({"agreement": id})).await
    }

    /// Lets the supplier propose an amendment file, and the customer accept it.
    pub(super) async fn amend(&self, id: u64, amendment: Value) {
        self.propose(&signer(), id, amendment).await;
        self.countersign(&reader_key(), id).await;
    }

    pub(super) async fn call<T: serde::de::DeserializeOwned>(&self, method: &str, query: Value) -> T {
        serde_json::from_value(self.fixture.node.call(method, json!([query])).await).unwrap()
    }

    pub(super) async fn bill(&self, id: u64, period: u32) -> AgreementBill {
        self.call("pervade_getAgreementBill", json!({"agreement": id, "period": period})).await
    }

    pub(super) async fn details(&self, id: u64, key: &PrivateKeySigner) -> AgreementDetails {
        self.call("pervade_getAgreement", json!({"agreement": id, "account": key.address()})).await
    }

    /// Returns the IDs on all pages of a list.
    pub(super) async fn list(&self, mut filter: Value) -> Vec<u64> {
        let mut ids = Vec::new();
        loop {
            let page: pervade_rpc_types::AgreementPage = self.call("pervade_getAgreements", filter.clone()).await;
            ids.extend(page.agreements.iter().map(|it| it.id));
            let Some(next) = page.next else { return ids };
            filter["cursor"] = json!(next);
        }
    }
}

pub(super) fn confidential(offer: &mut Offer) {
    offer.isConfidential = true;
    offer.money.maxCharge = 0;
}
