//! Tariffs and lists of meters, which are stored once under the hash of their ABI encoding.
//!
//! ```text
//! Definition at keccak256(id . table): the hashes of the blobs with its parts, up to the first empty slot
//! ```
use super::require;
use crate::{
    Frame, PrecompileError,
    error::check_limit,
    slots::{offset, word},
    things::{METER_LISTS, Result, TARIFFS, measurements::terms},
};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_attestation::PublicKey;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    ITotals::{self as abi, Meter, TotalFault},
};
use pervade_semantics::counter::{Counter, Register, Tariff};
use std::collections::BTreeSet;

/// The size of a part. Nodes exchange only blobs of a limited size.
const PART_BYTES: usize = 24_576;

/// Charges for the definition in the calldata before it is decoded, so that an invalid one pays too.
pub(super) fn charge(frame: &mut Frame<'_>) -> Result<()> {
    frame.charge_words(frame.call().input.len(), frame.rules().gas.definition_word)
}

fn store(frame: &mut Frame<'_>, table: U256, encoded: &[u8]) -> Result<B256> {
    let id = frame.keccak(encoded)?;
    let slot = frame.mapping(table, id)?;
    if frame.load(THINGS_ADDRESS, slot)?.is_zero() {
        for (part, index) in encoded.chunks(PART_BYTES).zip(0..) {
            let hash = frame.keep_content(part.to_vec())?;
            frame.store(THINGS_ADDRESS, offset(slot, index), word(hash))?;
        }
    }
    Ok(id)
}

/// Returns the blob whose hash is in a slot, if there is one, and charges for decoding it.
pub(super) fn blob_at(frame: &mut Frame<'_>, slot: U256) -> Result<Option<Bytes>> {
    let hash = frame.load(THINGS_ADDRESS, slot)?;
    if hash.is_zero() {
        return Ok(None);
    }
    let blob = frame.content(hash.into())?;
    frame.charge_words(blob.len(), frame.rules().gas.abi_word).map(|()| Some(blob))
}

fn load(frame: &mut Frame<'_>, table: U256, id: B256) -> Result<Vec<u8>> {
    let (mut slot, mut encoded) = (frame.mapping(table, id)?, Vec::new());
    while let Some(part) = blob_at(frame, slot)? {
        encoded.extend_from_slice(&part);
        slot = offset(slot, 1);
    }
    require(!encoded.is_empty(), TotalFault::Undefined).map(|()| encoded)
}

pub(super) fn tariff(frame: &mut Frame<'_>, id: B256) -> Result<abi::Tariff> {
    abi::Tariff::abi_decode(&load(frame, TARIFFS, id)?).map_err(PrecompileError::internal)
}

pub(super) fn meters(frame: &mut Frame<'_>, id: B256) -> Result<Vec<Meter>> {
    Vec::<Meter>::abi_decode(&load(frame, METER_LISTS, id)?).map_err(PrecompileError::internal)
}

const fn counter(register: &abi::Register) -> Counter {
    Counter { max_per_hour: register.maxPerHour, resolution: register.resolution, modulus: register.modulus }
}

/// Converts a tariff to the form that computes totals.
pub(super) fn compile(tariff: abi::Tariff) -> Tariff {
    let registers = tariff.registers.into_iter().map(|register| Register {
        counter: counter(&register),
        fallback_min: register.fallbackMin,
        fallback_max: register.fallbackMax,
        weights: register.weights,
    });
    Tariff { boundaries: tariff.boundaries, max_gap: tariff.maxGapSeconds.into(), registers: registers.collect() }
}

pub(super) fn define_tariff(frame: &mut Frame<'_>, call: abi::defineTariffCall) -> Result<B256> {
    let (abi::Tariff { boundaries, registers, .. }, limits) = (&call.tariff, &frame.rules().limits);
    let (windows, max_gap) = (boundaries.len().saturating_sub(1), u64::from(call.tariff.maxGapSeconds));
    check_limit(Limit::Registers, registers.len(), limits.tariff_registers_max)?;
    check_limit(Limit::Weights, windows.saturating_mul(registers.len()), limits.tariff_weights_max)?;
    let is_period = boundaries.is_sorted_by(|start, end| start < end)
        && matches!(boundaries[..], [start, .., end] if (1..start).contains(&max_gap) && end <= limits.trigger_seconds_max);
    require(is_period, TotalFault::Boundaries)?;
    let properties: BTreeSet<_> = registers.iter().map(|register| register.property).collect();
    require(!registers.is_empty() && properties.len() == registers.len(), TotalFault::Weights)?;
    let longest = boundaries.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).fold(max_gap, u64::max);
    for register in registers {
        require(register.weights.len() == windows, TotalFault::Weights)?;
        let rates = [register.fallbackMin, register.fallbackMax, register.maxPerHour];
        require(register.maxPerHour != 0 && rates.is_sorted(), TotalFault::Rates)?;
        require(counter(register).limit(longest).is_some(), TotalFault::Modulus)?;
    }
    store(frame, TARIFFS, &call.tariff.abi_encode())
}

/// Returns the key of a meter if it is a meter key. Its records name no device, so two meters could bill each of them.
pub(super) fn meter_key(meter: &Meter) -> Option<&Bytes> {
    (meter.key.len() == PublicKey::METER_KEY_BYTES).then_some(&meter.key)
}

pub(super) fn define_meters(frame: &mut Frame<'_>, call: abi::defineMetersCall) -> Result<B256> {
    check_limit(Limit::Meters, call.meters.len(), frame.rules().limits.total_meters_max)?;
    require(!call.meters.is_empty(), TotalFault::Meters)?;
    let (mut devices, mut keys) = (BTreeSet::new(), BTreeSet::new());
    for meter in &call.meters {
        frame.charge(frame.rules().gas.trigger_step)?;
        require(
            devices.insert(meter.device) && meter_key(meter).is_none_or(|key| keys.insert(&key[..])),
            TotalFault::Meters,
        )?;
        terms::key(frame, meter.keyType, &meter.key)?;
    }
    store(frame, METER_LISTS, &call.meters.abi_encode())
}
