//! `pervade agreement`: describes an escrow that is built on `Agreement.sol`, and takes a party's steps.
mod metered;

use super::{
    governance::format_duration,
    names, print_field,
    private::{
        Members, check_pinned_keys, confirm, format_time, now,
        terms::{comparison, decimal, position, printable},
    },
};
use crate::{
    account::{Account, AccountArgs},
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::{Address, B256, I256, U256};
use alloy_sol_types::{SolCall, SolEvent};
use clap::{Args, Subcommand};
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    Agreement::{self, Payment, Phase},
    ColdChain, IGovernance,
    IMeasurements::{self, MeasurementTerms, Outcome, Progress, Stage},
    ISemantics, IThings,
    ITotals::Meter,
};
use pervade_node::NodeError;
use serde_json::{Value, json};

/// The creation code of the template in hex, without the compiler's metadata.
const TEMPLATE: &str = include_str!("../../../../tests/contracts/ColdChain.hex");

alloy_sol_types::sol! {
    /// The function of ERC-20. Some tokens return nothing.
    function approve(address spender, uint256 value) external;
}

/// The subcommands of `pervade agreement`.
#[derive(Debug, Subcommand)]
pub enum AgreementCommand {
    /// Show the parties, the terms, whom each side must trust, the amount so far and the next deadline
    Show(ShowArgs),
    /// Fail if one party has power over the other, as accept and fund do. Check a private offer on the supplier's node
    Check(ShowArgs),
    /// As the supplier, review the agreement, start its measurement and deposit any collateral and the arbitration fee
    Accept(StepArgs),
    /// As the customer, review the agreement and deposit the price and the arbitration fee
    Fund(StepArgs),
    /// Collect the account's share, after billing any meters
    Withdraw(PartyArgs),
}

/// Arguments of `pervade agreement show` and `check`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Address of the contract
    #[arg(value_name = "ADDRESS")]
    pub address: Address,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade agreement withdraw`.
#[derive(Debug, Args)]
pub struct PartyArgs {
    /// Address of the contract
    #[arg(value_name = "ADDRESS")]
    pub address: Address,
    /// The party's account.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade agreement accept` and `fund`.
#[derive(Debug, Args)]
pub struct StepArgs {
    /// The contract and the account.
    #[command(flatten)]
    pub party: PartyArgs,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Agree even if the accounts, the terms or the chain's fees give one party power over the other
    #[arg(long)]
    pub without_guarantee: bool,
}

/// Runs `pervade agreement`.
///
/// # Errors
/// Returns an error if the contract is not an agreement, or if the chain rejects a transaction.
pub fn run(command: &AgreementCommand) -> Result<(), NodeError> {
    super::block_on(Box::pin(async {
        match command {
            AgreementCommand::Show(args) => {
                Escrow::read(&Remote::new(&args.remote.rpc), args.address).await?.print().await
            }
            AgreementCommand::Check(args) => check(args).await,
            AgreementCommand::Accept(args) => deposit(args, Phase::Offered).await,
            AgreementCommand::Fund(args) => deposit(args, Phase::Accepted).await,
            AgreementCommand::Withdraw(args) => withdraw(args).await,
        }
    }))?
}

async fn check(args: &ShowArgs) -> Result<(), NodeError> {
    let node = Remote::new(&args.remote.rpc);
    let escrow = Escrow::read(&node, args.address).await?;
    escrow.check_powers().await?;
    escrow.check_keys().await?;
    print_field("checked", "review the terms and any warnings with `pervade agreement show`");
    Ok(())
}

/// Takes the step that follows the phase `from`.
async fn deposit(StepArgs { party, yes, without_guarantee }: &StepArgs, from: Phase) -> Result<(), NodeError> {
    let account = Account::open(&party.account).await?;
    let escrow = Escrow::read(&account.node, party.address).await?;
    escrow.print().await?;
    let (fee, price) = (U256::from(escrow.payment.arbitrationFee), U256::from(escrow.payment.price));
    let (expected, amount, input, done) = match from {
        Phase::Offered => {
            (escrow.terms.supplier, escrow.collateral + fee, Agreement::acceptCall {}.abi_encode(), "accepted")
        }
        _ => (escrow.terms.customer, price + fee, Agreement::fundCall {}.abi_encode(), "funded"),
    };
    if (escrow.phase, account.address()) != (from, expected) {
        let reason = format!("this step needs the phase {from:?}, and the key of {expected} as --key");
        return Err(NodeError::Call { reason });
    }
    if !*without_guarantee {
        escrow.check_powers().await?;
    }
    escrow.check_keys().await?;
    confirm(&format!("Agree, and deposit {}?", escrow.amount(amount)), *yes)?;
    if escrow.progress.stage == Stage::Proposed {
        account
            .send(THINGS_ADDRESS, &IMeasurements::approveMeasurementCall { measurement: escrow.measurement })
            .await?;
    }
    if from == Phase::Accepted && escrow.progress.needsConfirmation {
        let call = IMeasurements::confirmMeasurementCall { measurement: escrow.measurement };
        account.transact(THINGS_ADDRESS, U256::from(escrow.progress.rulingDeposit), call.abi_encode().into()).await?;
    }
    let value = if escrow.payment.token.is_zero() { amount } else { U256::ZERO };
    if value != amount {
        let approval = approveCall { spender: party.address, value: amount };
        account.transact(escrow.payment.token, U256::ZERO, approval.abi_encode().into()).await?;
    }
    account.transact(party.address, value, input.into()).await?;
    print_field(done, &format!("with a deposit of {}", escrow.amount(amount)));
    Ok(())
}

async fn withdraw(args: &PartyArgs) -> Result<(), NodeError> {
    let account = Account::open(&args.account).await?;
    let escrow = Escrow::read(&account.node, args.address).await?;
    escrow.bill(&account).await?;
    let credit = escrow.view(&Agreement::creditCall { account: account.address() }).await?;
    if !credit.is_zero() {
        account.send(args.address, &Agreement::withdrawCall { to: account.address() }).await?;
    }
    print_field("withdrawn", &escrow.amount(credit));
    Ok(())
}

/// An agreement with its measurement.
struct Escrow<'a> {
    node: &'a Remote,
    address: Address,
    phase: Phase,
    payment: Payment,
    collateral: U256,
    measurement: u64,
    terms: MeasurementTerms,
    progress: Progress,
}

impl<'a> Escrow<'a> {
    async fn read(node: &'a Remote, address: Address) -> Result<Self, NodeError> {
        let invalid = |reason| NodeError::Argument { name: "ADDRESS", reason };
        let found = node.view_unless_reverted(address, &Agreement::measurementCall {}).await?;
        let measurement = found.ok_or_else(|| invalid(format!("{address} is not built on Agreement.sol")))?;
        let progress = node.view(None, THINGS_ADDRESS, &IMeasurements::progressOfCall { measurement }).await?;
        if progress.creator != address {
            return Err(invalid(format!(
                "{} can cancel the measurement of {address}; do not use it",
                progress.creator
            )));
        }
        let terms = node.view(None, THINGS_ADDRESS, &IMeasurements::termsOfCall { measurement }).await?;
        let phase = node.view(None, address, &Agreement::phaseCall {}).await?;
        let payment = node.view(None, address, &Agreement::paymentCall {}).await?;
        let collateral = U256::from(node.view(None, address, &Agreement::collateralCall {}).await?);
        Ok(Self { node, address, phase, payment, collateral, measurement, terms, progress })
    }

    async fn view<C: SolCall>(&self, call: &C) -> Result<C::Return, NodeError> {
        self.node.view(None, self.address, call).await
    }

    fn amount(&self, units: U256) -> String {
        match self.payment.token {
            Address::ZERO => format!("{} ether", decimal(I256::from_raw(units), -18)),
            token => format!("{units} units of the token {token}"),
        }
    }

    const fn is_private(&self) -> bool {
        self.progress.arbiter.member != 0
    }

    async fn print(&self) -> Result<(), NodeError> {
        let (terms, progress, members) = (&self.terms, &self.progress, Members::read(self.node).await?);
        print_field("agreement", &format!("{}  {:?}, measurement {}", self.address, self.phase, self.measurement));
        let roles = [
            ("supplier", terms.supplier, &progress.supplier),
            ("customer", terms.customer, &progress.customer),
            ("arbiter", terms.arbiter, &progress.arbiter),
        ];
        for (role, account, part) in roles.into_iter().take(if self.is_private() { 3 } else { 2 }) {
            let member = if self.is_private() { format!(" of {}", members.name(part.member)) } else { String::new() };
            let credit = self.view(&Agreement::creditCall { account }).await?;
            print_field(role, &format!("{account}{member}, can withdraw {}", self.amount(credit)));
            if part.hasStated && progress.stage != Stage::Final {
                let statement =
                    if terms.is_total() { "the totals".to_owned() } else { self.describe(&part.statement).await? };
                print_field("  states", &statement);
            }
        }
        self.print_terms().await?;
        self.print_trust().await?;
        for power in self.powers().await? {
            print_field("warning", power);
        }
        let call = IMeasurements::outcomeOfCall { measurement: self.measurement };
        if let Some(outcome) = self.node.view_unless_reverted(THINGS_ADDRESS, &call).await? {
            print_field(
                if progress.stage == Stage::Final { "outcome" } else { "so far" },
                &self.describe(&outcome).await?,
            );
        }
        let deadline = format_time(progress.deadline);
        let next = match progress.stage {
            Stage::Proposed => "the supplier accepts".to_owned(),
            Stage::Measuring if self.phase != Phase::Funded => "the parties deposit; do not start work yet".to_owned(),
            Stage::Measuring => format!("the period ends at {deadline}"),
            Stage::Grace => format!("stored readings count until at least {deadline}"),
            Stage::Stating => format!("the parties' nodes state the outcome until at least {deadline}"),
            Stage::Collecting | Stage::Ruling => "the arbiter's node decides".to_owned(),
            _ => return Ok(()),
        };
        print_field("next", &next);
        Ok(())
    }

    async fn print_terms(&self) -> Result<(), NodeError> {
        let (terms, node) = (&self.terms, self.node);
        let mapping =
            node.view(None, SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: terms.mappingId }).await?;
        let model = node.view(None, SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model: mapping.model }).await?;
        print_field("device", &format!("{}, {}", terms.source(), if self.is_private() { "private" } else { "public" }));
        if !terms.subject.is_zero() {
            print_field("subject", &terms.subject.to_string());
        }
        print_field("mapping", &terms.mappingId.to_string());
        if terms.is_total() {
            self.print_metering(&model.properties).await?;
        } else if let Some(property) = model.properties.iter().find(|property| property.property == terms.property) {
            let (side, limit) = (comparison(terms.comparison), decimal(terms.threshold, terms.exponent));
            let text = format!("{} is {side} {limit} {}", property.iri, property.unit);
            let slot = format_duration(terms.interval.into());
            print_field(
                "breach",
                &format!("each slot of {slot} that lacks readings, or in which {}", printable(text.as_bytes())),
            );
        }
        match &terms.destination.iter().map(|point| position(*point)).collect::<Vec<_>>()[..] {
            [] => {}
            [center] => print_field("arrival", &format!("within {} m of {center}", terms.radiusMeters)),
            vertices => print_field("arrival", &format!("in the polygon {}", vertices.join(", "))),
        }
        let ([start, end], grace) =
            ([terms.startTime, terms.endTime].map(format_time), format_duration(terms.graceSeconds.into()));
        print_field("period", &format!("{start} until {end}, and {grace} for stored readings"));
        print_field("price", &self.amount(U256::from(self.payment.price)));
        if !self.is_template().await? {
            print_field(
                "warning",
                "this is not a known deployment of the template, and may pay anything; review its source and constructor",
            );
            return Ok(());
        }
        if terms.is_total() {
            return self.print_bills().await;
        }
        let free = self.view(&ColdChain::allowedSecondsCall {}).await?;
        let penalty = self.amount(U256::from(self.view(&ColdChain::penaltyPerSecondCall {}).await?) * U256::from(60));
        print_field("penalty", &format!("{penalty} per minute of breach beyond {free} s"));
        if !terms.destination.is_empty() {
            print_field("penalty", "the whole price, unless the device arrives within the period");
        }
        print_field("code", "this release's cold-chain template");
        Ok(())
    }

    /// Returns whether a transaction has deployed the template's creation code at this address. The runtime code would
    /// prove nothing, because another constructor could give it any storage.
    async fn is_template(&self) -> Result<bool, NodeError> {
        let topics =
            json!([IMeasurements::MeasurementCreated::SIGNATURE_HASH, B256::from(U256::from(self.measurement))]);
        let Some(log) = names::logs(self.node, &topics).await?.pop() else { return Ok(false) };
        let receipt: Value = self.node.call("eth_getTransactionReceipt", json!([log.transaction_hash])).await?;
        let transaction: Value = self.node.call("eth_getTransactionByHash", json!([log.transaction_hash])).await?;
        let created = receipt["contractAddress"].as_str().and_then(|address| address.parse().ok());
        let code = transaction["input"].as_str().and_then(|input| input.strip_prefix("0x"));
        let template = if self.terms.is_total() { metered::TEMPLATE } else { TEMPLATE };
        Ok(created == Some(self.address) && code.is_some_and(|code| code.starts_with(template.trim())))
    }

    async fn print_trust(&self) -> Result<(), NodeError> {
        let terms = &self.terms;
        if terms.is_total() {
            print_field("trust", "that only the meters can use their keys");
        } else if !terms.key.is_empty() {
            print_field("trust", &format!("that only the device can use the {:?} key {}", terms.keyType, terms.key));
        } else if self.is_private() {
            print_field("warning", "no key is pinned, so the supplier can invent or omit readings");
        } else {
            let call = IThings::gatewaysOfCall { thing: terms.thing };
            let gateways = self.node.view_unless_reverted(THINGS_ADDRESS, &call).await?.unwrap_or_default();
            print_field(
                "warning",
                &format!("no key is pinned, so the supplier and the gateways {gateways:?} can invent or omit readings"),
            );
        }
        if self.is_private() {
            let (fee, time) =
                (self.amount(U256::from(self.payment.arbitrationFee)), format_duration(terms.responseSeconds.into()));
            print_field(
                "trust",
                &format!(
                    "the arbiter, if the parties' nodes do not agree within {time}; a party that is wrong pays it {fee}"
                ),
            );
            print_field("outage", &format!("readings that the arbiter cannot fetch for {time} count as missing"));
            if self.progress.needsConfirmation {
                let ether = decimal(I256::from_raw(U256::from(self.progress.rulingDeposit)), -18);
                print_field(
                    "gas",
                    &format!("the customer deposits {ether} ether, which the arbiter gets if it is needed"),
                );
            }
            print_field(
                "shares",
                "the readings of the whole period with the customer and, in that case, the arbiter; the outcome with everyone",
            );
        } else if self.progress.stage == Stage::Proposed && terms.lead_time() < now() {
            print_field("warning", "readings that are already on chain do not count, and may leave gaps");
        }
        Ok(())
    }

    /// Fails if one party has power over the other.
    async fn check_powers(&self) -> Result<(), NodeError> {
        // A chain without a second member, such as that of a development node, has no one to distrust.
        if self.node.view(None, GOVERNANCE_ADDRESS, &IGovernance::memberCountCall {}).await? > 1
            && let Some(power) = self.powers().await?.first()
        {
            let step = if self.phase == Phase::Offered { "accept" } else { "fund" };
            let command = format!("pervade agreement {step} {} --without-guarantee", self.address);
            return Err(NodeError::Call { reason: format!("{power}; change that, or take the risk with `{command}`") });
        }
        Ok(())
    }

    /// Fails if an offer pins a key with which its private device is not registered.
    async fn check_keys(&self) -> Result<(), NodeError> {
        if self.phase != Phase::Offered || !self.is_private() {
            return Ok(());
        }
        let terms = &self.terms;
        let sole = Meter { device: terms.source(), keyType: terms.keyType, key: terms.key.clone() };
        let devices = if terms.is_total() { self.metering().await?.meters } else { vec![sole] };
        check_pinned_keys(self.node, terms.thing, &devices).await
    }

    /// Returns the ways in which the accounts, the terms and the chain's fees give one party power over the other.
    async fn powers(&self) -> Result<Vec<&'static str>, NodeError> {
        let call = IThings::gatewaysOfCall { thing: self.terms.thing };
        let gateways = self.node.view_unless_reverted(THINGS_ADDRESS, &call).await?.unwrap_or_default();
        let mut actors = Vec::new();
        for account in [self.terms.supplier, self.terms.customer].into_iter().chain(gateways) {
            let found =
                self.node.view_unless_reverted(GOVERNANCE_ADDRESS, &IGovernance::memberOfCall { account }).await?;
            actors.push(Actor { account, member: found.map_or(0, |found| found.memberId) });
        }
        let mut powers = Vec::new();
        if let [supplier, customer, gateways @ ..] = &actors[..] {
            powers.extend(power_over(*supplier, *customer, gateways));
        }
        if self.terms.is_total() {
            powers.extend(self.metering().await?.power());
        }
        let tip: U256 = self.node.call("eth_maxPriorityFeePerGas", json!([])).await?;
        let fee: U256 = self.node.call("eth_baseFee", json!([])).await?;
        // A pruned node may lack this block.
        let genesis = self.node.call::<Value>("eth_getBlockByNumber", json!(["0x0", false])).await.unwrap_or_default();
        let first_fee = genesis["baseFeePerGas"].as_str().and_then(|text| text.parse::<U256>().ok());
        if is_fee_dynamic(first_fee.unwrap_or(fee), fee, tip) {
            powers.push("the base fee is dynamic, so a party can raise it beyond what the other can pay");
        }
        Ok(powers)
    }

    async fn describe(&self, outcome: &Outcome) -> Result<String, NodeError> {
        let amount = self.amount(self.view(&Agreement::amountForCall::from(outcome)).await?);
        let arrival = match outcome.arrivalTime {
            _ if self.terms.destination.is_empty() => String::new(),
            0 => ", not arrived".to_owned(),
            time => format!(", arrived at {}", format_time(time)),
        };
        Ok(format!(
            "{} s beyond the limit, {} s of gaps{arrival}, which pays {amount}",
            outcome.exposedSeconds, outcome.gapSeconds
        ))
    }
}

/// A party or a gateway.
#[derive(Clone, Copy)]
struct Actor {
    account: Address,
    /// The ID of the account's member, or zero if it has none.
    member: u32,
}

/// Describes the power that one party has over the other.
fn power_over(supplier: Actor, customer: Actor, gateways: &[Actor]) -> Option<&'static str> {
    let has_gateway = |member: u32| member != 0 && gateways.iter().any(|gateway| gateway.member == member);
    if customer.member != 0 && supplier.member == customer.member {
        Some("both parties belong to one member, whose admin can revoke their accounts")
    } else if has_gateway(customer.member) || gateways.iter().any(|gateway| gateway.account == customer.account) {
        Some("a gateway of the device belongs to the customer, which can use it to cause gaps")
    } else if !has_gateway(supplier.member) {
        Some(
            "no gateway of the device is an account of the supplier's member (see `pervade member add-account`), so others can keep its readings out of blocks",
        )
    } else {
        None
    }
}

/// Infers the rule of the base fee, which no RPC method reports. Unless it is dynamic, the fee is that of the genesis,
/// and the suggested tip is 1 wei, or zero if gas is free.
fn is_fee_dynamic(first_fee: U256, fee: U256, tip: U256) -> bool {
    fee != first_fee || tip != U256::from(u8::from(!fee.is_zero()))
}

#[cfg(test)]
mod tests {
    use super::{Actor, Address, U256, is_fee_dynamic, power_over};

    fn actor(account: u8, member: u32) -> Actor {
        Actor { account: Address::repeat_byte(account), member }
    }

    #[test]
    fn a_changed_fee_or_a_sampled_tip_shows_a_dynamic_base_fee() {
        let check =
            |first: u64, fee: u64, tip: u64| is_fee_dynamic(U256::from(first), U256::from(fee), U256::from(tip));
        assert_eq!([check(7, 7, 1), check(0, 0, 0)], [false; 2]);
        assert_eq!([check(9, 7, 1), check(7, 7, 0), check(7, 7, 2)], [true; 3]);
    }

    #[test]
    fn warns_unless_the_supplier_has_a_member_and_a_gateway_of_its_own() {
        let power = |supplier: u32, customer: u32, members: &[u32]| {
            let gateways: Vec<_> = members.iter().zip(3u8..).map(|(member, account)| actor(account, *member)).collect();
            power_over(actor(1, supplier), actor(2, customer), &gateways)
        };
        assert_eq!([power(1, 2, &[1, 3]), power(1, 0, &[0, 1])], [None; 2]);
        assert!(power(1, 1, &[1]).unwrap().contains("revoke"));
        assert!(power(1, 2, &[1, 2]).unwrap().contains("belongs to the customer"));
        assert!([0, 1].into_iter().all(|supplier| power(supplier, 2, &[0]).unwrap().contains("out of blocks")));
    }

    #[test]
    fn warns_if_a_customer_without_a_member_is_itself_a_gateway() {
        let (supplier, customer) = (actor(1, 1), actor(2, 0));
        assert!(power_over(supplier, customer, &[supplier, customer]).unwrap().contains("belongs to the customer"));
    }
}
