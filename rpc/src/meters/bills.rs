//! `pervade_getBills` and `pervade_getBillProof`, for agreements with the interface of the metered template.
use super::{PAGE_TIME_MAX, Target, totals::Total};
use crate::{
    RpcError,
    api::Api,
    browse::events,
    customer::confine,
    eth::view,
    params::{Arguments, Number64},
    proof_bundle::{link_checkpoint, prove_block, validator_changes},
};
use alloy_primitives::{Address, B256, I256, U64, U256};
use alloy_sol_types::{SolEvent, SolValue, sol};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{ITotals, Metered};
use pervade_rpc_types::{
    BillPage, BillProof, BundleRequest, MeterBill, PROOF_BUNDLE_VERSION, ProofBundle, ReadingKind,
};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// The number of bills after which a page ends with the current total.
const BILLS_MAX: usize = 128;
/// The maximum length of a token's symbol, in bytes.
const SYMBOL_BYTES_MAX: usize = 16;

sol! {
    function payment() returns (address token, uint128 price, uint128 arbitrationFee);
    function symbol() returns (string);
    function decimals() returns (uint8);
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BillQuery {
    source: Option<B256>,
    fleet: Option<B256>,
    cursor: Option<Number64>,
}

/// Loads a total, unless it is canceled or its period reaches beyond the tenancy of a customer.
fn visible_total(api: &Api, arguments: &Arguments<'_>, measurement: u64) -> Result<Option<Total>, RpcError> {
    let times = arguments.tenancy.clone().unwrap_or(0..u64::MAX);
    let is_within = |total: &Total| times.start <= total.period().start && total.period().end <= times.end;
    Ok(Total::load(api, measurement, &times)?.filter(is_within))
}

/// Parses the request for a proof bundle. That of a customer is narrowed to its tenancy, unless it is for exactly the
/// readings of one of its bills, which start and end a little outside of the period.
pub(crate) fn permitted_bundle(api: &Api, arguments: &Arguments<'_>) -> Result<BundleRequest, RpcError> {
    let request: BundleRequest = arguments.required(0)?;
    let Some((tenancy, source)) = arguments.tenancy.as_ref().zip(request.source) else { return Ok(request) };
    let wanted = [request.from_time_ms, request.to_time_ms].map(|time| time.map(|ms| ms.to::<u64>()));
    let mut granted = confine(wanted, tenancy);
    if granted.map(Some) != wanted {
        for measurement in Target::new(api, arguments.has_private_role(), Some(source), None)?.totals(api)? {
            let total = visible_total(api, arguments, measurement)?.filter(|total| total.source(source).is_some());
            let needed = total.map(|total| [total.evidence().start * 1_000, total.evidence().end * 1_000]);
            granted = needed.filter(|needed| needed.map(Some) == wanted).unwrap_or(granted);
        }
    }
    let [from_time_ms, to_time_ms] = granted.map(|ms| Some(U64::from(ms)));
    // A complete public bundle would have the readings of whole buckets.
    Ok(BundleRequest { from_time_ms, to_time_ms, complete: false, ..request })
}

pub(super) fn page(api: &Api, arguments: &Arguments<'_>) -> Result<BillPage, RpcError> {
    let BillQuery { source, fleet, cursor } = arguments.required(0)?;
    let totals = Target::new(api, arguments.has_private_role(), source, fleet)?.totals(api)?;
    let (mut bills, started, newest) = (Vec::new(), Instant::now(), cursor.map_or(u64::MAX, |Number64(newest)| newest));
    for measurement in totals.into_iter().filter(|measurement| *measurement <= newest) {
        if bills.len() >= BILLS_MAX || started.elapsed() > PAGE_TIME_MAX {
            return Ok(BillPage { bills, next: Some(U256::from(measurement)) });
        }
        let Some(total) = visible_total(api, arguments, measurement)? else { continue };
        let meters: Vec<_> = match source {
            Some(device) => total.source(device).into_iter().collect(),
            None => (0..).zip(&total.meters).collect(),
        };
        if meters.is_empty() {
            continue;
        }
        let (contract, period) = (total.progress.creator, total.period());
        let issued = view(api, contract, &Metered::billsCall {})?.unwrap_or_default();
        let (currency, exponent) = currency(api, contract)?;
        for (index, meter) in meters {
            let Some(bill) = issued.get(index as usize) else { break };
            let quality = match ITotals::Quality::try_from(bill.quality) {
                _ if bill.isCorrected => "corrected",
                Ok(ITotals::Quality::Measured) => "measured",
                Ok(ITotals::Quality::Estimated) => "estimated",
                _ => "doubtful",
            };
            bills.push(MeterBill {
                measurement: U64::from(measurement),
                contract,
                device: meter.device,
                from_time_ms: U64::from(period.start * 1_000),
                to_time_ms: U64::from(period.end * 1_000),
                amount: tokens(bill.amount, exponent),
                currency: currency.clone(),
                quality: quality.into(),
            });
        }
    }
    Ok(BillPage { bills, next: None })
}

/// Formats an amount without the zeros after its second decimal place.
fn tokens(amount: i128, exponent: i8) -> String {
    let text = ReadingKind::Number.format(I256::unchecked_from(amount), exponent, &[]);
    let Some((whole, fraction)) = text.split_once('.') else { return text };
    format!("{whole}.{:0<2}", fraction.trim_end_matches('0'))
}

/// Returns the name and the decimal exponent of an agreement's token.
fn currency(api: &Api, contract: Address) -> Result<(String, i8), RpcError> {
    let token = view(api, contract, &paymentCall {})?.map_or(Address::ZERO, |payment| payment.token);
    if token.is_zero() {
        return Ok(("ether".into(), -18));
    }
    let is_plain = |symbol: &String| symbol.len() <= SYMBOL_BYTES_MAX && !symbol.contains(char::is_control);
    let exponent = view(api, token, &decimalsCall {})?.and_then(|decimals| 0i8.checked_sub_unsigned(decimals));
    Ok((view(api, token, &symbolCall {})?.filter(is_plain).unwrap_or_else(|| token.to_string()), exponent.unwrap_or(0)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProofQuery {
    source: B256,
    measurement: Number64,
    checkpoint: Option<U64>,
}

/// The transactions whose receipts a proof needs, by block.
struct Receipts<'a> {
    api: &'a Api,
    measurement: u64,
    found: BTreeMap<u64, BTreeSet<usize>>,
}

impl Receipts<'_> {
    /// Adds the transactions with a wanted event about the total, and returns whether there are any.
    fn add<E: SolEvent>(&mut self, address: Address, is_wanted: impl Fn(&E) -> bool) -> Result<bool, RpcError> {
        let mut all = events::<E>(self.api, address, &[Some(U256::from(self.measurement).into())])?;
        all.retain(|emitted| is_wanted(&emitted.event));
        for emitted in &all {
            self.found.entry(emitted.block).or_default().insert(emitted.transaction);
        }
        Ok(!all.is_empty())
    }
}

pub(super) fn proof(api: &Api, arguments: &Arguments<'_>) -> Result<BillProof, RpcError> {
    let ProofQuery { source, measurement: Number64(measurement), checkpoint } = arguments.required(0)?;
    let unknown = || RpcError::argument(0, "measurement: the retained blocks have no such bill of this device");
    let target = Target::new(api, arguments.has_private_role(), Some(source), None)?;
    if !target.totals(api)?.contains(&measurement) {
        return Err(unknown());
    }
    let total = visible_total(api, arguments, measurement)?.ok_or_else(unknown)?;
    let ((meter, _), contract) = (total.source(source).ok_or_else(unknown)?, total.progress.creator);
    let mut receipts = Receipts { api, measurement, found: BTreeMap::new() };
    if !receipts.add(THINGS_ADDRESS, |_: &ITotals::TotalCreated| true)?
        || !receipts.add(contract, |it: &Metered::Billed| it.meter == meter)?
    {
        return Err(unknown());
    }
    receipts.add(THINGS_ADDRESS, |_: &ITotals::TotalApproved| true)?;
    receipts.add(THINGS_ADDRESS, |it: &ITotals::MeterExchanged| it.exchange.meter == meter)?;
    receipts.add(contract, |it: &Metered::Corrected| it.meter == meter)?;

    let (storage, numbers) = (api.storage(), Vec::from_iter(receipts.found.keys().copied()));
    let blocks =
        receipts.found.into_iter().map(|(number, indexes)| prove_block(storage, number, &Vec::from_iter(indexes)));
    let receipts = ProofBundle {
        version: PROOF_BUNDLE_VERSION,
        genesis_hash: api.spec().genesis_hash(),
        checkpoint: checkpoint.map(|number| link_checkpoint(api, number.to(), numbers.first().copied())).transpose()?,
        validator_changes: validator_changes(storage, numbers.last().copied().unwrap_or_default())?,
        blocks: blocks.collect::<Result<_, _>>()?,
        ..ProofBundle::default()
    };
    let readings = total.devices_with(source).into_iter().map(|device| BundleRequest {
        source: Some(device),
        fleet: (target.is_private && device != target.thing).then_some(target.thing),
        from_time_ms: Some(U64::from(total.evidence().start * 1_000)),
        to_time_ms: Some(U64::from(total.evidence().end * 1_000)),
        to_block: Some(U64::from(storage.head().number())),
        checkpoint,
        complete: false,
        ..BundleRequest::default()
    });
    let (tariff, meters) = (total.tariff.abi_encode().into(), total.meters.abi_encode().into());
    Ok(BillProof { measurement: U64::from(measurement), meter, tariff, meters, receipts, readings: readings.collect() })
}
