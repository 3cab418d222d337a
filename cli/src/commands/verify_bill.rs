//! `pervade verify FILE` for a bill, which it computes again from the proved readings and terms.
use super::{
    print_field,
    verify_bundle::{line, name, printable},
};
use alloy_primitives::I256;
use pervade_rpc_types::{BillProof, ProofBundle, ReadingKind};
use pervade_sinks::{BundleVerifier, ProvedBill, format_time};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    io::{self, Read, Write},
};

const PROVES: &str = "The agreement has issued this bill, and it follows from this tariff and from all readings that were recorded in time.";
const DOES_NOT_PROVE: &str = "That these are the parties and prices of your contract, or that the meter measured correctly. Nor that the file \
                              shows every exchange and correction.";

pub(super) fn run(input: impl Read, mut verifier: BundleVerifier, lists: bool) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Head {
        bill: BillProof,
    }
    let mut json = serde_json::Deserializer::from_reader(input);
    let malformed = |error: serde_json::Error| format!("it is not the proof of a bill: {error}");
    let proof = Head::deserialize(&mut json).map_err(malformed)?.bill;
    let bundles: Vec<ProofBundle> = json.into_iter().collect::<Result<_, _>>().map_err(malformed)?;
    let bill = verifier.verify_bill(&proof, &bundles).map_err(|error| error.to_string())?;

    let (period, time) = (bill.tariff.period(), |seconds: u64| format_time(seconds.saturating_mul(1_000)));
    print_field("verified", &format!("bill {} of {}", proof.measurement, name(&verifier, &bill.device)));
    print_field(
        "agreement",
        &format!("{}, between {} and {}", bill.contract, bill.terms.supplier, bill.terms.customer),
    );
    print_field("period", &format!("{} to {}", time(period.start), time(period.end)));
    let late = bill.readings.iter().filter(|reading| reading.block_time_ms / 1_000 > bill.closed_at).count();
    print_field(
        "readings",
        &format!("{}, of which {late} were recorded after {}", bill.readings.len(), time(bill.closed_at)),
    );
    print_registers(&verifier, &bill);
    for exchange in &bill.exchanges {
        let successor = name(&verifier, &exchange.successor.device);
        print_field(
            "exchange",
            &format!("{}: from {:?} to {:?} on {successor}", time(exchange.time), exchange.last, exchange.first),
        );
    }
    let ([unit, divisor], quality) = (bill.rounding, format!("{:?}", bill.total.quality).to_lowercase());
    print_field("total", &format!("{} ({quality}), where each {divisor} cost {unit}", bill.total.amount));
    let currency = if bill.token.is_zero() {
        "wei".to_owned()
    } else {
        format!("in the smallest unit of the token {}", bill.token)
    };
    print_field("amount", &format!("{} {currency}", bill.amount));
    if let Some(amount) = bill.correction {
        print_field("corrected", &format!("to {amount} by both parties, which no readings prove"));
    }
    print_field("proves", PROVES);
    print_field("not proved", DOES_NOT_PROVE);
    if lists {
        // A reader such as `head` closes the output early.
        let _ = bill.readings.iter().try_for_each(|reading| writeln!(io::stdout(), "{}", line(&verifier, reading)));
    }
    Ok(())
}

/// Prints the known consumption of each register at each of its prices, and the rest of the total.
fn print_registers(verifier: &BundleVerifier, bill: &ProvedBill) {
    let mut rest = bill.total.amount;
    for ((property, series), register) in bill.registers.iter().zip(&bill.tariff.registers) {
        let Some(sample) =
            bill.readings.iter().find(|it| (it.property, it.mapping_id) == (*property, bill.terms.mappingId))
        else {
            continue;
        };
        let (curve, mut by_weight) = (bill.tariff.curve(register, series, &[]), BTreeMap::<i64, u128>::new());
        for (window, weight) in bill.tariff.boundaries.windows(2).zip(&register.weights) {
            *by_weight.entry(*weight).or_default() +=
                curve.consumption(window[0]..window[1], bill.tariff.max_gap).quantity;
        }
        for (weight, quantity) in by_weight {
            rest = rest.saturating_sub(quantity.cast_signed().saturating_mul(i128::from(weight)));
            let quantity = ReadingKind::Number.format(I256::unchecked_from(quantity), sample.exponent, &[]);
            println!("  {}: {quantity} {} at the weight {weight}", name(verifier, property), printable(&sample.unit));
        }
    }
    if rest != 0 {
        println!("  gaps and unknown consumption change the total by {rest}");
    }
}
