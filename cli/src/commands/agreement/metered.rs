//! The parts of `pervade agreement` for an agreement whose measurement is a total.
use super::Escrow;
use crate::{
    account::Account,
    commands::{
        governance::format_duration,
        print_field,
        private::{
            format_time,
            terms::{decimal, printable},
        },
    },
};
use alloy_primitives::{I256, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::Stage,
    ISemantics::Property,
    ITotals::{self, Meter, Register, Tariff},
    Metered,
};
use pervade_node::NodeError;

/// The creation code of the template in hex, without the compiler's metadata.
pub(super) const TEMPLATE: &str = include_str!("../../../../tests/contracts/Metered.hex");
/// The number of public windows, over all meters and registers, that one transaction bills with about 9 million gas.
const BILLED_WINDOWS_MAX: usize = 1_536;
/// The number of windows that cost as much as storing one bill.
const WINDOWS_PER_BILL: usize = 6;

/// The terms that only a total has.
pub(super) struct Metering {
    tariff: Tariff,
    pub(super) meters: Vec<Meter>,
}

impl Metering {
    /// Returns how these terms let the supplier get more than its meters have measured, if they do.
    pub(super) fn power(&self) -> Option<&'static str> {
        let power = "fallbackMin is above 0 or fallbackMax is below maxPerHour, so withholding readings can pay";
        self.tariff.registers.iter().any(rewards_withholding).then_some(power)
    }
}

impl Escrow<'_> {
    async fn totals<C: SolCall>(&self, call: &C) -> Result<C::Return, NodeError> {
        self.node.view(None, THINGS_ADDRESS, call).await
    }

    pub(super) async fn metering(&self) -> Result<Metering, NodeError> {
        let terms = self.totals(&ITotals::totalTermsOfCall { measurement: self.measurement }).await?;
        let tariff = self.totals(&ITotals::tariffOfCall { id: terms.tariff }).await?;
        Ok(Metering { tariff, meters: self.totals(&ITotals::metersOfCall { id: terms.meters }).await? })
    }

    pub(super) async fn print_metering(&self, properties: &[Property]) -> Result<(), NodeError> {
        let Metering { tariff, meters } = self.metering().await?;
        for register in &tariff.registers {
            let Some(property) = properties.iter().find(|it| it.property == register.property) else { continue };
            let [one, rate, step, modulus, least, most] = [
                1,
                register.maxPerHour,
                register.resolution,
                register.modulus,
                register.fallbackMin,
                register.fallbackMax,
            ]
            .map(|number| format!("{} {}", decimal(I256::unchecked_from(number), property.exponent), property.unit));
            let rollover = if register.modulus == 0 { String::new() } else { format!(", rolls over at {modulus}") };
            let text =
                format!("{}, weighted per {one}; at most {rate} per hour in steps of {step}{rollover}", property.iri);
            print_field("register", &printable(text.as_bytes()));
            let text = format!("{least} per hour of unknown time, or {most} at a negative weight");
            print_field("  fallback", &printable(text.as_bytes()));
        }
        for (index, end) in tariff.boundaries.iter().skip(1).enumerate() {
            let weights: Vec<_> = tariff.registers.iter().filter_map(|register| register.weights.get(index)).collect();
            print_field("window", &format!("until {} with the weights {weights:?}", format_time(*end)));
        }
        let gap = format_duration(tariff.maxGapSeconds.into());
        print_field("gap", &format!("more than {gap} between readings; its increase gets the lowest possible weight"));
        for (index, meter) in meters.iter().enumerate() {
            print_field("meter", &format!("{index}: {}", describe(meter)));
        }
        let exchanges = self.totals(&ITotals::exchangesOfCall { measurement: self.measurement }).await?;
        for it in &exchanges {
            let (time, successor) = (format_time(it.time), describe(&it.successor));
            print_field(
                "exchange",
                &format!("{}: at {time} from {:?} to {:?} of {successor}", it.meter, it.last, it.first),
            );
        }
        let sources = || meters.iter().chain(exchanges.iter().map(|it| &it.successor));
        if sources().any(|meter| meter.key.is_empty()) {
            print_field("warning", "the supplier and its gateways can invent the readings of a meter without a key");
        }
        if sources().any(|meter| !meter.key.is_empty()) {
            print_field(
                "warning",
                "unless a meter with a key reports at the exact start and end of the period, the supplier can \
                 lose the increase between the two nearest readings, or pay for it twice at a negative weight",
            );
        }
        if self.terms.graceSeconds < tariff.maxGapSeconds {
            print_field("warning", "the grace period may end before a meter's first reading after the period");
        }
        if self.is_private() && meters.len() > 1 {
            print_field("warning", "the customer, and in a dispute the arbiter, reads the whole fleet for this period");
        }
        print_field(
            "collateral",
            &format!("{}, which is the most that the supplier can owe", self.amount(self.collateral)),
        );
        Ok(())
    }

    /// Prints the terms and the bills of a deployment of the template.
    pub(super) async fn print_bills(&self) -> Result<(), NodeError> {
        let unit = self.amount(U256::from(self.view(&Metered::billingUnitCall {}).await?));
        let divisor = self.view(&Metered::divisorCall {}).await?;
        print_field("billing", &format!("{unit} for each {divisor} of a weighted total; all members see the bills"));
        let limit = self.amount(U256::from(self.view(&Metered::correctionLimitCall {}).await?));
        let time = match self.view(&Metered::correctionDeadlineCall {}).await? {
            0 => format!(
                "for {} after the billing",
                format_duration(self.view(&Metered::correctionSecondsCall {}).await?.into())
            ),
            deadline => format!("until {}", format_time(deadline)),
        };
        print_field(
            "correction",
            &format!("{time}, both parties together can change a doubtful bill by up to {limit}"),
        );
        for (index, bill) in self.view(&Metered::billsCall {}).await?.iter().enumerate() {
            let quality = ["measured", "estimated"].get(usize::from(bill.quality)).copied().unwrap_or("doubtful");
            let quality = if bill.isCorrected { "corrected" } else { quality };
            let (sign, amount) = (if bill.amount < 0 { "-" } else { "" }, U256::from(bill.amount.unsigned_abs()));
            print_field("bill", &format!("{index}: {sign}{}, {quality}", self.amount(amount)));
        }
        print_field("code", "this release's metered template");
        Ok(())
    }

    /// Bills the remaining meters if the totals are final and the contract can bill them.
    pub(super) async fn bill(&self, account: &Account) -> Result<(), NodeError> {
        let is_due = self.terms.is_total() && self.progress.stage == Stage::Final;
        if !is_due || self.node.view_unless_reverted(self.address, &Metered::billCall { count: 0 }).await?.is_none() {
            return Ok(());
        }
        let Metering { tariff, meters } = self.metering().await?;
        let windows = if self.is_private() { 0 } else { (tariff.boundaries.len() + 1) * tariff.registers.len() };
        let count = (BILLED_WINDOWS_MAX / (windows + WINDOWS_PER_BILL)).max(1);
        for _ in (self.view(&Metered::billsCall {}).await?.len()..meters.len()).step_by(count) {
            account.send(self.address, &Metered::billCall { count: count as u32 }).await?;
        }
        Ok(())
    }
}

fn describe(Meter { device, keyType: key_type, key }: &Meter) -> String {
    if key.is_empty() { format!("{device}, no key") } else { format!("{device}, {key_type:?} key {key}") }
}

/// Returns whether unknown time can pay the supplier more than the true increase would.
fn rewards_withholding(register: &Register) -> bool {
    let (is_raised, is_lowered) = (register.fallbackMin > 0, register.fallbackMax < register.maxPerHour);
    register.weights.iter().any(|weight| (*weight > 0 && is_raised) || (*weight < 0 && is_lowered))
}

#[cfg(test)]
mod tests {
    use super::{Register, rewards_withholding};
    use alloy_primitives::B256;

    #[test]
    fn only_the_worst_fallback_for_the_supplier_never_rewards_withholding() {
        let check = |least, most, weight| {
            let register = Register {
                property: B256::ZERO,
                maxPerHour: 9,
                resolution: 1,
                modulus: 0,
                fallbackMin: least,
                fallbackMax: most,
                weights: vec![0, weight],
            };
            rewards_withholding(&register)
        };
        assert_eq!([check(0, 8, 1), check(1, 9, -1), check(1, 9, 1), check(0, 8, -1)], [false, false, true, true]);
    }
}
