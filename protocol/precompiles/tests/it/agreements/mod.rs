//! Tests of `Agreements.sol` on the real precompiles, on a chain with four validators.
//!
//! The contract sees only statements, so these tests make them up. The cluster tests derive them from readings.
mod amendments;
mod attacks;
mod corrections;
mod games;
mod limits;
mod mandates;
mod money;
mod multicall;
mod offers;
mod periods;

use crate::{members, things::Device};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, U256, hex, keccak256};
use alloy_sol_types::{SolCall, SolError, SolEvent, SolValue, sol};
use pervade_chainspec::{MemberConfig, PermissionRule, PervadeConfig, ValidatorConfig, params::THINGS_ADDRESS};
use pervade_contracts::{
    IAgreements as abi,
    IGovernance::{self, Action},
    IPrivateStreams, IThings,
    agreements::*,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START};
use pervade_precompiles::things;

sol! {
    interface Token {
        function mint(address to, uint256 value) external;
        function approve(address spender, uint256 value) external returns (bool);
        function balanceOf(address account) external view returns (uint256);
    }

    interface OddToken {
        error Blocked(address account);
        function configure(uint256 fee, bytes callback) external;
        function setBlocked(address account, bool isBlocked) external;
        function answer() external view returns (bytes);
    }
}

const SUPPLIER: Address = Address::repeat_byte(0xa1);
const CUSTOMER: Address = Address::repeat_byte(0xa2);
const ARBITER: Address = Address::repeat_byte(0xa3);
const REFEREE: Address = Address::repeat_byte(0xa4);
/// The admin of a neutral member that owns devices.
const OPERATOR: Address = Address::repeat_byte(0xa5);
/// An account of the arbiter's member at a remote site.
const GATEWAY: Address = Address::repeat_byte(0xa6);
const AGENT: Address = Address::repeat_byte(0xa7);
const PAYEE: Address = Address::repeat_byte(0xa8);
/// An account of the supplier's member.
const SELLER: Address = Address::repeat_byte(0xa9);
/// An account of the customer's member.
const BUYER: Address = Address::repeat_byte(0xaa);
const PARTIES: [Address; 2] = [SUPPLIER, CUSTOMER];
const TERMS: Address = Address::repeat_byte(0xc1);
const TERMS_CODE: &[u8] = &[0xfe];
const ODD_TOKEN: Address = Address::repeat_byte(0xc2);
/// The length of a period in seconds.
const PERIOD: u64 = 20;
const DEPOSIT: u128 = 7;
/// The time for corrections in seconds.
const CORRECTION: u32 = 500;
/// Funds as many periods as an amendment has.
const ALL: u16 = u16::MAX;

type Sent = Result<(), Failure>;

/// A chain, and the offer that the calls refer to, which is replaced by each amendment that comes into force.
struct Deal {
    harness: Harness,
    validators: Vec<Address>,
    /// The keys that have left the validator set.
    retired: Vec<Address>,
    offer: Offer,
    id: u64,
    /// The number of drafted amendments, which makes their hashes differ.
    drafts: u64,
    /// The gas of all calls to the contract, except for views.
    gas: u64,
}

/// Returns an escrow of up to 100 wei per period, whose gaps the supplier bears.
fn offer(start: u64, periods: u64) -> Offer {
    let timing = Timing {
        expiry: start + 10,
        boundaries: (0..=periods).map(|period| start + period * PERIOD).collect(),
        marginSeconds: 3,
        waitingSeconds: 20,
        responseSeconds: 10,
        rulingSeconds: 15,
        correctionSeconds: CORRECTION,
        ..Timing::default()
    };
    Offer {
        proposer: SUPPLIER,
        supplier: SUPPLIER,
        customer: CUSTOMER,
        payees: vec![SUPPLIER],
        arbiter: ARBITER,
        referee: REFEREE,
        terms: TERMS,
        termsHash: keccak256(TERMS_CODE),
        annexBytes: 600,
        itemCount: 1,
        timing,
        money: Money { maxCharge: 100, gapBearer: Bearer::Supplier, arbitrationDeposit: DEPOSIT, ..Money::default() },
        ..Offer::default()
    }
}

impl Deal {
    /// Returns a permissioned chain whose arbiter and referee consent by policy, with an offer that is not made yet.
    fn new(periods: u64) -> Self {
        Self::under(pervade_contracts::Rules::LATEST, periods)
    }

    /// Like [`Self::new`], on a chain that starts with some rules.
    fn under(rules: &pervade_contracts::Rules, periods: u64) -> Self {
        let validator =
            |key: Device| ValidatorConfig { account: key.signer.address(), public_key: key.key(), power: 1 };
        let mut chain = PervadeConfig::new((1..=4).map(Device::new).map(validator).collect(), 200_000_000);
        let validators = chain.validators.iter().map(|validator| validator.account).collect();
        let members = vec![
            MemberConfig { accounts: vec![SELLER], ..MemberConfig::new("carrier", SUPPLIER) },
            MemberConfig { accounts: vec![BUYER], ..MemberConfig::new("retailer", CUSTOMER) },
            MemberConfig { accounts: vec![GATEWAY, REFEREE], ..MemberConfig::new("auditor", ARBITER) },
            MemberConfig::new("operator", OPERATOR),
        ];
        chain.members = members.into();
        chain.permissions = PermissionRule::On;
        chain.protocol_version = rules.version;
        let token = hex::decode(include_str!("../../../../../tests/contracts/OddToken.hex").trim()).unwrap();
        // The file is read at run time, so that a change to the contract can be tried without compiling Rust.
        let contract =
            std::fs::read(format!("../../contracts/agreements/versions/v{}.bin", chain.protocol_version)).unwrap();
        let code = [(AGREEMENTS_ADDRESS, &contract[..]), (TERMS, TERMS_CODE), (ODD_TOKEN, &token[..])];
        let harness = Harness::with_code(chain, &[SUPPLIER, CUSTOMER, GATEWAY, SELLER, BUYER], &code);
        let mut deal =
            Self { harness, validators, retired: Vec::new(), offer: offer(START, periods), id: 0, drafts: 0, gas: 0 };
        deal.harness.gas_limit = 1 << 24;
        deal.block(0);
        deal.set_policy(ARBITER, &PARTIES, ROLE_ARBITER);
        deal.set_policy(REFEREE, &PARTIES, ROLE_REFEREE);
        deal
    }

    fn with(mut self, change: impl FnOnce(&mut Offer)) -> Self {
        change(&mut self.offer);
        self
    }

    /// Adds a device of a new private fleet to the offer.
    fn private(mut self, owner: Address) -> Self {
        let shared = self.register(owner);
        self.offer.streams.push(shared);
        self.with(|offer| offer.annexBytes = 0)
    }

    /// Returns a device of a new private fleet.
    fn register(&mut self, owner: Address) -> SharedStream {
        let register = IPrivateStreams::registerPrivateCall {
            blindedId: keccak256(self.offer.streams.len().to_be_bytes()),
            isFleet: true,
            definitionHash: B256::repeat_byte(1),
            gateways: vec![owner],
        };
        let stream = self.harness.send(owner, THINGS_ADDRESS, U256::ZERO, &register).unwrap();
        SharedStream { stream, device: B256::repeat_byte(1), from: 0, until: 0 }
    }

    /// Pays in a new ERC-20 token, of which each party has a million.
    fn in_tokens(mut self) -> Self {
        let artifact = include_str!("../../../../../tests/contracts/Token.json");
        let code = artifact.rsplit('"').nth(1).unwrap();
        let token = self.harness.deploy(OPERATOR, code, &[0; 32]).unwrap();
        for party in PARTIES {
            let mint = Token::mintCall { to: party, value: U256::from(1_000_000) };
            self.harness.send(party, token, U256::ZERO, &mint).unwrap();
            let approve = Token::approveCall { spender: AGREEMENTS_ADDRESS, value: U256::MAX };
            self.harness.send(party, token, U256::ZERO, &approve).unwrap();
        }
        self.with(|offer| offer.money.token = token)
    }

    /// Puts the agreement in force, with all periods funded.
    fn started(mut self) -> Self {
        self.propose(self.offer.period_count()).unwrap();
        self.accept(CUSTOMER, self.offer.period_count()).unwrap();
        assert_eq!(self.agreement().phase, Phase::Active);
        self
    }

    fn pay<C: SolCall>(&mut self, from: Address, value: U256, call: &C) -> Result<C::Return, Failure> {
        let result = self.harness.send(from, AGREEMENTS_ADDRESS, value, call);
        self.gas += self.harness.gas_used;
        result
    }

    fn send(&mut self, from: Address, call: &impl SolCall) -> Sent {
        self.pay(from, U256::ZERO, call).map(drop)
    }

    /// Calls a view, and keeps the events of the last call.
    fn view<C: SolCall>(&mut self, call: &C) -> C::Return {
        let logs = std::mem::take(&mut self.harness.logs);
        let output = self.harness.send(GATEWAY, AGREEMENTS_ADDRESS, U256::ZERO, call).unwrap();
        self.harness.logs = logs;
        output
    }

    fn things(&mut self, from: Address, call: &impl SolCall) -> Sent {
        self.harness.send(from, THINGS_ADDRESS, U256::ZERO, call).map(drop)
    }

    /// Returns the events of the last call.
    fn events<E: SolEvent>(&self) -> Vec<E> {
        let logs = self.harness.logs.iter().filter(|log| log.topics()[0] == E::SIGNATURE_HASH);
        logs.map(|log| E::decode_log_data(&log.data).unwrap()).collect()
    }

    fn set_policy(&mut self, from: Address, parties: &[Address], roles: u8) {
        self.send(from, &abi::setPolicyCall { parties: parties.to_vec(), roles }).unwrap();
    }

    fn set_agent(&mut self, from: Address, agent: Address) {
        self.send(from, &abi::setAgentCall { agent }).unwrap();
    }

    fn propose(&mut self, periods: u16) -> Sent {
        self.propose_reviewed(self.reviewed(), periods)
    }

    /// Returns the claims of a shipment with a device of its own.
    fn reviewed(&self) -> Reviewed {
        let device = Claim { topic: FixedBytes::from_slice(&self.offer.offer_hash()[..16]), group: 0 };
        Reviewed {
            blockNumber: self.harness.block().0,
            claims: vec![Claim { topic: FixedBytes::ZERO, group: 1 }, device],
        }
    }

    fn propose_reviewed(&mut self, reviewed: Reviewed, periods: u16) -> Sent {
        let offer = self.offer.clone();
        let from = self.offer.proposer;
        let annex = vec![1; ANNEX_PART_BYTES.min(offer.annexBytes as usize)].into();
        let value = offer.funding(from, 0, periods).value;
        let call = abi::proposeCall { offer, periods, annex, reviewed };
        self.pay(from, value, &call).map(|id| self.id = id)
    }

    fn accept(&mut self, from: Address, periods: u16) -> Sent {
        let value = self.offer.funding(from, 0, periods).value;
        let call = abi::acceptCall { offer: self.offer.clone(), periods, reviewed: self.reviewed() };
        self.pay(from, value, &call).map(drop)
    }

    /// Funds one more period, so that `periods` are funded.
    fn fund(&mut self, from: Address, periods: u16) -> Sent {
        let value = self.offer.funding(from, periods - 1, periods).value;
        self.pay(from, value, &abi::fundCall { offer: self.offer.clone(), periods }).map(drop)
    }

    fn consent(&mut self, from: Address) -> Sent {
        self.send(from, &abi::consentCall { offer: self.offer.clone(), reviewed: Default::default() })
    }

    fn decline(&mut self, from: Address) -> Sent {
        self.send(from, &abi::declineCall { offer: self.offer.clone() })
    }

    fn give_notice(&mut self, from: Address) -> Sent {
        self.send(from, &abi::giveNoticeCall { offer: self.offer.clone() })
    }

    /// Returns an amendment of the offer in force that expires in about 1,000 seconds.
    fn draft(&mut self, proposer: Address, change: impl FnOnce(&mut Offer)) -> Offer {
        let amendment = Amendment { agreement: self.id, replaces: self.offer.offer_hash(), ..Amendment::default() };
        let mut offer = Offer { proposer, annexBytes: 0, amendment, ..self.offer.clone() };
        self.drafts += 1;
        offer.things.pop();
        offer.things.push(U256::from(self.drafts).into());
        offer.timing.expiry = self.now() + 1_000;
        change(&mut offer);
        offer
    }

    fn cost(&mut self, offer: &Offer, party: Address, periods: u16) -> abi::costOfReturn {
        self.view(&abi::costOfCall { current: self.offer.clone(), offer: offer.clone(), party, periods })
    }

    /// Sends a call that can put an amendment in force.
    fn advance(&mut self, from: Address, value: U256, offer: &Offer, call: &impl SolCall) -> Sent {
        self.pay(from, value, call)?;
        if !self.events::<abi::Amended>().is_empty() {
            self.offer = offer.clone();
        }
        Ok(())
    }

    /// Proposes an amendment, and pays what `costOf` asks of its proposer.
    fn amend_as(&mut self, from: Address, offer: &Offer, periods: u16) -> Sent {
        let cost = self.cost(offer, offer.proposer, periods);
        let annex = vec![1; ANNEX_PART_BYTES.min(offer.annexBytes as usize)].into();
        let call = abi::amendCall {
            current: self.offer.clone(),
            offer: offer.clone(),
            periods: cost.funded,
            annex,
            reviewed: Reviewed::default(),
        };
        self.advance(from, cost.value, offer, &call)
    }

    fn amend(&mut self, offer: &Offer) -> Sent {
        self.amend_as(offer.proposer, offer, ALL)
    }

    /// Accepts an amendment for the party that has not proposed it.
    fn sign_as(&mut self, from: Address, offer: &Offer, periods: u16) -> Sent {
        let cost = self.cost(offer, other(offer.proposer), periods);
        self.advance(
            from,
            cost.value,
            offer,
            &abi::acceptCall { offer: offer.clone(), periods: cost.funded, reviewed: Default::default() },
        )
    }

    fn sign(&mut self, offer: &Offer) -> Sent {
        self.sign_as(other(offer.proposer), offer, ALL)
    }

    fn approve(&mut self, from: Address, offer: &Offer) -> Sent {
        self.advance(from, U256::ZERO, offer, &abi::consentCall { offer: offer.clone(), reviewed: Default::default() })
    }

    fn enact(&mut self, offer: &Offer) -> Sent {
        self.advance(GATEWAY, U256::ZERO, offer, &abi::proceedCall { offer: offer.clone(), period: 0 })
    }

    fn refuse(&mut self, from: Address, offer: &Offer) -> Sent {
        self.send(from, &abi::declineCall { offer: offer.clone() })
    }

    fn awaited(&mut self, offer: &Offer) -> Vec<Address> {
        self.view(&abi::awaitedCall { offer: offer.clone() })
    }

    /// Lets a party propose an amendment, and returns it.
    #[track_caller]
    fn suggest(&mut self, proposer: Address, change: impl FnOnce(&mut Offer)) -> Offer {
        let offer = self.draft(proposer, change);
        self.amend(&offer).map_err(|failure| failure.reason()).unwrap();
        offer
    }

    /// Puts an amendment in force that needs only both parties.
    #[track_caller]
    fn change(&mut self, change: impl FnOnce(&mut Offer)) {
        let offer = self.suggest(SUPPLIER, change);
        self.sign(&offer).map_err(|failure| failure.reason()).unwrap();
        assert_eq!(self.offer, offer);
    }

    fn proceed(&mut self, period: u16) -> Sent {
        self.send(GATEWAY, &abi::proceedCall { offer: self.offer.clone(), period })
    }

    /// Returns a statement with what is due and held for each payee. An estimate is a quarter of the held amount.
    fn bill(&self, period: u16, amounts: &[(i128, u128)]) -> Statement {
        let amount = |&(due, held): &(i128, u128)| {
            let by_default = match self.offer.money.gapBearer {
                Bearer::Supplier => 0,
                Bearer::Customer => held,
                _ => held / 4,
            };
            Amount { due, held, byDefault: by_default, byEstimate: held / 4 }
        };
        Statement {
            bills: B256::repeat_byte(0xb1),
            billedUntil: self.end(period),
            isHeld: amounts.iter().any(|(_, held)| *held != 0),
            amounts: amounts.iter().map(amount).collect(),
            ..Statement::default()
        }
    }

    fn state_as(&mut self, from: Address, party: Address, period: u16, stage: Stage, statement: &Statement) -> Sent {
        let offer = self.offer.clone();
        let statement = statement.clone();
        self.send(from, &abi::stateCall { offer, period, party, stage, statement, basis: Bytes::new() })
    }

    fn state(&mut self, party: Address, period: u16, statement: &Statement) -> Sent {
        let stage = self.period(period).stage;
        self.state_as(party, party, period, stage, statement)
    }

    #[track_caller]
    fn agree(&mut self, period: u16, statement: &Statement) {
        for party in PARTIES {
            self.state(party, period, statement).map_err(|failure| failure.reason()).unwrap();
        }
    }

    /// Runs to a stage, at which both parties state these amounts.
    #[track_caller]
    fn agree_at(&mut self, period: u16, stage: Stage, amounts: &[(i128, u128)]) -> Statement {
        let statement = self.bill(period, amounts);
        self.run_to(period, stage);
        self.agree(period, &statement);
        statement
    }

    fn rule(&mut self, from: Address, arbiter: Address, period: u16, statement: &Statement) -> Sent {
        let offer = self.offer.clone();
        let statement = statement.clone();
        self.send(from, &abi::ruleCall { offer, period, arbiter, statement, basis: Bytes::new() })
    }

    fn share(&mut self, from: Address, period: u16, statement: &Statement, shares: &[u16]) -> Sent {
        let offer = self.offer.clone();
        let statement = statement.clone();
        self.send(from, &abi::shareCall { offer, period, statement, shares: shares.to_vec() })
    }

    fn settle_by_default(&mut self, period: u16, statement: &Statement) -> Sent {
        let offer = self.offer.clone();
        self.send(GATEWAY, &abi::settleByDefaultCall { offer, period, statement: statement.clone() })
    }

    fn accept_estimate(&mut self, from: Address, period: u16, statement: &Statement) -> Sent {
        let offer = self.offer.clone();
        self.send(from, &abi::acceptEstimateCall { offer, period, statement: statement.clone() })
    }

    fn withdraw(&mut self, from: Address, token: Address) -> Sent {
        self.send(from, &abi::withdrawCall { account: from, token, to: from })
    }

    fn agreement(&mut self) -> AgreementState {
        self.view(&abi::agreementOfCall { id: self.id })
    }

    fn period(&mut self, period: u16) -> PeriodState {
        self.view(&abi::periodOfCall { id: self.id, period })
    }

    fn outcome(&mut self, period: u16) -> Option<i128> {
        let outcome = self.view(&abi::outcomeOfCall { id: self.id, period });
        outcome.isSettled.then_some(outcome.amount)
    }

    /// Returns what the accounts can withdraw in the offer's currency.
    fn credits<const N: usize>(&mut self, accounts: [Address; N]) -> [u128; N] {
        accounts.map(|account| self.view(&abi::creditOfCall { account, token: self.offer.money.token }).to())
    }

    fn balance(&mut self, account: Address, token: Address) -> i128 {
        if token.is_zero() {
            return self.harness.balance(account).to();
        }
        self.harness.send(GATEWAY, token, U256::ZERO, &Token::balanceOfCall { account }).unwrap().to()
    }

    /// Returns the members that can read the first stream, and their times.
    fn readers(&mut self) -> Vec<(u32, u64, u64)> {
        let stream = self.offer.streams[0].stream;
        let readers = self.harness.as_protocol(THINGS_ADDRESS, |frame| things::private::readers(frame, stream));
        let mut spans: Vec<_> = readers.unwrap().iter().map(|it| (it.member, it.from_time, it.to_time)).collect();
        spans.sort_unstable();
        spans
    }

    fn now(&self) -> u64 {
        self.harness.block().1
    }

    fn end(&self, period: u16) -> u64 {
        self.offer.boundary(period + 1)
    }

    fn start_block(&mut self, validator: usize, seconds: u64) {
        self.harness.next_block(seconds);
        self.harness.evm.ctx.block.beneficiary = self.validators[validator];
        self.harness.as_protocol(THINGS_ADDRESS, things::advance_uptime).unwrap();
    }

    fn end_block(&mut self) {
        self.harness.as_protocol(THINGS_ADDRESS, things::pass_deadlines).unwrap();
    }

    /// Adds an empty block. Later calls have its time, and see the deadlines that it has let pass.
    fn block_of(&mut self, validator: usize, seconds: u64) {
        self.start_block(validator, seconds);
        self.end_block();
    }

    fn block(&mut self, seconds: u64) {
        self.block_of(usize::try_from(self.harness.block().0 % 4).unwrap(), seconds);
    }

    /// Lets blocks pass until a period has ended and is at a stage.
    #[track_caller]
    fn run_to(&mut self, period: u16, stage: Stage) {
        while self.now() < self.end(period) {
            self.block(5);
        }
        while self.period(period).stage != stage {
            self.block(5);
            let result = self.proceed(period);
            assert!(self.now() < self.end(period) + 2_000, "{result:?}");
        }
    }

    /// Lets blocks pass until the deadline of a period's stage has passed.
    fn wait_out(&mut self, period: u16) {
        while !self.period(period).hasPassed {
            self.block(5);
        }
    }

    /// Lets three validators pass a proposal, which `joining` confirms, and advances until it is in effect.
    fn govern(&mut self, action: Action, arguments: Vec<u8>, joining: Option<Address>) {
        let propose = IGovernance::proposeCall { action, arguments: arguments.into(), expiry: self.now() + 60 };
        let id = members::send(&mut self.harness, self.validators[0], &propose).map_err(|it| it.reason()).unwrap();
        for voter in &self.validators[1..3] {
            members::send(&mut self.harness, *voter, &IGovernance::voteCall { proposalId: id, support: true }).unwrap();
        }
        if let Some(key) = joining {
            members::send(&mut self.harness, key, &IGovernance::joinCall { proposalId: id }).unwrap();
        }
        (0..2).for_each(|_| self.harness.next_block(0));
    }

    fn replace_validator(&mut self, index: usize) {
        let old = self.validators.remove(index);
        let key = Device::new(5 + u8::try_from(self.retired.len()).unwrap());
        let new = key.signer.address();
        self.govern(Action::SetValidator, (old, Bytes::new(), 0u64).abi_encode_params(), None);
        self.govern(Action::SetValidator, (new, key.key(), 1u64).abi_encode_params(), Some(new));
        self.validators.insert(index, new);
        self.retired.push(old);
    }
}

fn on_account(offer: &mut Offer) {
    offer.money.currency = (*b"EUR").into();
}

fn confidential(offer: &mut Offer) {
    on_account(offer);
    offer.isConfidential = true;
    offer.annexBytes = 0;
    offer.money.maxCharge = 0;
}

fn other(party: Address) -> Address {
    if party == SUPPLIER { CUSTOMER } else { SUPPLIER }
}

/// Changes the items from a time on, as a new price or a replaced meter does.
fn new_items(offer: &mut Offer, time: u64) {
    offer.annexRoot = keccak256(offer.offer_hash());
    offer.annexBytes = offer.is_public().into();
    offer.amendment.time = time;
}

fn one_more_period(offer: &mut Offer) {
    let boundaries = &mut offer.timing.boundaries;
    boundaries.push(boundaries[boundaries.len() - 1] + PERIOD);
}

fn longer_last_period(offer: &mut Offer) {
    *offer.timing.boundaries.last_mut().unwrap() += 10 * PERIOD;
}

fn correction(offer: &mut Offer, period: u16, lump_sums: &[i128]) {
    offer.amendment.isCorrection = true;
    offer.amendment.period = period;
    offer.amendment.lumpSums = lump_sums.to_vec();
}

fn invalid(fault: abi::AmendmentFault) -> abi::InvalidAmendment {
    abi::InvalidAmendment { fault }
}

#[track_caller]
fn fails<T: std::fmt::Debug>(result: Result<T, Failure>, error: &impl SolError) {
    let failure = result.unwrap_err();
    assert!(failure.is(error), "{} {failure:?}", failure.reason());
}
