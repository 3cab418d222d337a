//! Computes a bill again from proved terms and from the readings of its meter.
use super::{BundleError, BundleVerifier, ProvedReading, private::require, receipt_in};
use alloy_primitives::{Address, B256, Log, U256, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_contracts::{
    IMeasurements::{MeasurementApproved, MeasurementCreated},
    ITotals::{self, Exchange, Meter, MeterExchanged, TotalApproved, TotalCreated, TotalTerms, TotalsReported},
    Metered::{Billed, BillingTerms, Corrected},
    addresses::THINGS_ADDRESS,
};
use pervade_rpc_types::{BillProof, ProofBundle, TimeSource, TrustLevel};
use pervade_semantics::counter::{self, Counter, Reading, Register, Series, Tariff, Total};
use std::collections::BTreeMap;

const LACKS_EVENT: BundleError = BundleError::Inconsistent("the proof lacks the terms, their approval or the bill");

/// A bill that follows from its terms and from the readings of its meter.
#[derive(Debug)]
pub struct ProvedBill {
    /// The agreement that has issued the bill.
    pub contract: Address,
    /// The parties and the mapping.
    pub terms: TotalTerms,
    /// The meter's device at the start of the period.
    pub device: B256,
    /// The tariff.
    pub tariff: Tariff,
    /// The property of each register, with the readings that count.
    pub registers: Vec<(B256, Series)>,
    /// The exchanges that both parties have declared.
    pub exchanges: Vec<Exchange>,
    /// The weighted sum.
    pub total: Total,
    /// The token, or zero for the native currency.
    pub token: Address,
    /// The amount to which bills are rounded, and the total that is worth as much.
    pub rounding: [u128; 2],
    /// The amount, in the token's smallest unit.
    pub amount: i128,
    /// The amount on which both parties have agreed instead.
    pub correction: Option<i128>,
    /// The end of the grace period, in Unix seconds. Readings that were recorded later do not count.
    pub closed_at: u64,
    /// The readings of the meter's devices around the period.
    pub readings: Vec<ProvedReading>,
}

/// The proved logs about one measurement, each with its block.
struct Logs(Vec<(u64, Log)>);

impl Logs {
    fn all<E: SolEvent>(&self, address: Address) -> impl Iterator<Item = (u64, E)> {
        let own = self
            .0
            .iter()
            .filter(move |(_, log)| log.address == address && log.topics().first() == Some(&E::SIGNATURE_HASH));
        own.filter_map(|(block, log)| Some((*block, E::decode_log_data(&log.data).ok()?)))
    }

    fn first<E: SolEvent>(&self, address: Address) -> Result<(u64, E), BundleError> {
        self.all(address).next().ok_or(LACKS_EVENT)
    }
}

/// The readings of one device around the period.
#[derive(Default)]
struct DeviceReadings {
    readings: Vec<ProvedReading>,
    /// The key that the tag of a private device binds, which may be empty.
    private_key: Option<Vec<u8>>,
}

impl BundleVerifier {
    /// Verifies a bill, given the bundles of each device that has served as its meter.
    ///
    /// # Errors
    /// Returns an error if a proof is invalid, readings may be missing, or the bill does not follow from them.
    pub fn verify_bill(&mut self, proof: &BillProof, bundles: &[ProofBundle]) -> Result<ProvedBill, BundleError> {
        let logs = self.logs(proof)?;
        let contract = logs.first::<MeasurementCreated>(THINGS_ADDRESS)?.1.creator;
        let terms = logs.first::<TotalCreated>(THINGS_ADDRESS)?.1.terms;
        let (approved, billing) =
            (logs.first::<TotalApproved>(THINGS_ADDRESS)?.0, logs.first::<BillingTerms>(contract)?.1);
        let (billed_in, billed) =
            logs.all::<Billed>(contract).find(|(_, it)| it.meter == proof.meter).ok_or(LACKS_EVENT)?;
        // The chain has computed a public total from all readings, so one that the file leaves out cannot matter.
        let reported = logs.all::<TotalsReported>(THINGS_ADDRESS).find_map(|(_, it)| {
            it.totals.get(proof.meter.checked_sub(it.first)? as usize).map(|total| (total.amount, total.quality as u8))
        });
        require(reported == Some((billed.total, billed.quality)), "the chain has not reported the bill's total")?;
        let is_defined = [keccak256(&proof.tariff), keccak256(&proof.meters)] == [terms.tariff, terms.meters];
        let meter =
            Vec::<Meter>::abi_decode(&proof.meters).ok().and_then(|all| all.into_iter().nth(proof.meter as usize));
        let defined = ITotals::Tariff::abi_decode(&proof.tariff).ok().zip(meter).filter(|_| is_defined);
        let (tariff, meter) =
            defined.ok_or(BundleError::Inconsistent("the tariff or the meters are not those of the terms"))?;
        let empty = Series { is_pinned: !meter.key.is_empty(), ..Series::default() };
        let mut registers = Vec::from_iter(tariff.registers.iter().map(|it| (it.property, empty.clone())));
        let tariff = compile(tariff);

        let is_private = logs.first::<MeasurementApproved>(THINGS_ADDRESS)?.1.arbiterMember != 0;
        let (mut devices, silent) = (BTreeMap::new(), DeviceReadings::default());
        for file in bundles.chunk_by(|one, next| one.selection == next.selection) {
            devices.insert(file[0].selection.source, self.device(file, &tariff, is_private.then_some(billed_in))?);
        }
        let (mut sources, mut exchanges) = (vec![(approved, meter)], Vec::new());
        for (block, event) in
            logs.all::<MeterExchanged>(THINGS_ADDRESS).filter(|(_, it)| it.exchange.meter == proof.meter)
        {
            let earlier = sources.iter().find(|(_, source)| *source == event.exchange.successor).cloned();
            sources.push(earlier.unwrap_or((block, event.exchange.successor.clone())));
            exchanges.push(event.exchange);
        }
        let mut from = 0;
        for (index, (listed_in, source)) in sources.iter().enumerate() {
            let device = devices.get(&Some(source.device)).or((!is_private).then_some(&silent));
            let device =
                device.ok_or(BundleError::Inconsistent("the file lacks the readings of one of the meter's devices"))?;
            let has_key = device.private_key.as_ref().is_none_or(|key| source.key == *key);
            let counts = |it: &&ProvedReading| {
                (it.subject, it.mapping_id) == (source.device, terms.mappingId)
                    && it.time_source != TimeSource::Fallback
                    && (source.key.is_empty() || (has_key && it.trust_level == TrustLevel::Device))
                    && (is_private || it.block >= *listed_in)
                    && it.block_time_ms / 1_000 <= billing.closedAt
            };
            let (next, start) = (exchanges.get(index), from);
            from = next.map_or(u64::MAX, |exchange| exchange.time);
            for (register, (property, series)) in registers.iter_mut().enumerate() {
                let own = device.readings.iter().filter(counts).filter(|it| it.property == *property);
                let readings =
                    own.filter_map(|it| Some(Reading { time: it.time_ms / 1_000, value: it.number.try_into().ok()? }));
                let kept = tariff.summarize(&Series { readings: readings.collect(), ..Series::default() }).readings;
                series.readings.extend(kept.into_iter().filter(|reading| (start..from).contains(&reading.time)));
                series.exchanges.extend(next.map(|it| counter::Exchange {
                    time: it.time,
                    last: it.last[register],
                    first: it.first[register],
                    is_pinned: !it.successor.key.is_empty(),
                }));
            }
        }
        let total = tariff.total(&Vec::from_iter(registers.iter().map(|(_, series)| series.clone())));
        let [unit, divisor] = [billing.billingUnit, billing.divisor].map(|number| number.to::<u128>());
        let units = (total.amount.unsigned_abs() + divisor / 2).checked_div(divisor).unwrap_or_default();
        let amount = i128::try_from(units.saturating_mul(unit)).unwrap_or(i128::MAX) * total.amount.signum();
        for (what, billed, computed) in [
            ("total", billed.total, total.amount),
            ("quality", billed.quality.into(), total.quality as i128),
            ("amount", billed.amount, amount),
        ] {
            if billed != computed {
                return Err(BundleError::WrongBill { what, billed, computed });
            }
        }
        let correction =
            logs.all::<Corrected>(contract).find(|(_, it)| it.meter == proof.meter).map(|(_, it)| it.amount);
        let readings = devices.into_values().flat_map(|device| device.readings).collect();
        let (device, token, rounding, closed_at) =
            (sources[0].1.device, billing.token, [unit, divisor], billing.closedAt);
        Ok(ProvedBill {
            contract,
            terms,
            device,
            tariff,
            registers,
            exchanges,
            total,
            token,
            rounding,
            amount,
            correction,
            closed_at,
            readings,
        })
    }

    fn logs(&self, proof: &BillProof) -> Result<Logs, BundleError> {
        let (mut chain, mut logs, mut last) = (self.anchor(&proof.receipts)?, Vec::new(), 0);
        let topic = B256::from(U256::from(proof.measurement));
        for block in &proof.receipts.blocks {
            let header = chain.verify(&block.block, last)?;
            last = header.number;
            require(
                block.receipts.is_sorted_by(|one, next| one.transaction_index < next.transaction_index),
                "a block's receipts are repeated or out of order",
            )?;
            for receipt in &block.receipts {
                let receipt = receipt_in(&header, receipt)?;
                logs.extend(
                    receipt
                        .logs()
                        .iter()
                        .filter(|log| log.topics().get(1) == Some(&topic))
                        .map(|log| (last, log.clone())),
                );
            }
        }
        Ok(Logs(logs))
    }

    /// Verifies the bundles of a device. Those of a private one must be complete up to a block.
    fn device(
        &mut self,
        file: &[ProofBundle],
        tariff: &Tariff,
        complete_to: Option<u64>,
    ) -> Result<DeviceReadings, BundleError> {
        let (mut verifier, mut readings) = (Self::new(self.genesis.clone(), self.checkpoint), Vec::new());
        for bundle in file {
            readings.extend(verifier.verify(bundle)?);
        }
        let (period, selection) = (tariff.period(), file[0].selection);
        let times_ms = period.start.saturating_sub(tariff.max_gap) * 1_000..(period.end + tariff.max_gap) * 1_000;
        require(
            selection.subject.is_none() && selection.times_ms() == times_ms,
            "the readings are not those of the bill's period",
        )?;
        let proved = verifier.completeness()?;
        self.names.extend(verifier.names);
        let Some(block) = complete_to else { return Ok(DeviceReadings { readings, private_key: None }) };
        let proved = proved.filter(|it| it.counted_after.is_none() && it.erased_batches == 0 && it.block >= block);
        let proved = proved.ok_or(BundleError::Inconsistent(
            "readings were erased, or are not proved complete up to the bill's block",
        ))?;
        Ok(DeviceReadings {
            readings,
            private_key: Some(proved.key.map(|key| key.as_bytes().to_vec()).unwrap_or_default()),
        })
    }
}

fn compile(tariff: ITotals::Tariff) -> Tariff {
    let registers = tariff.registers.into_iter().map(|register| Register {
        counter: Counter {
            max_per_hour: register.maxPerHour,
            resolution: register.resolution,
            modulus: register.modulus,
        },
        fallback_min: register.fallbackMin,
        fallback_max: register.fallbackMax,
        weights: register.weights,
    });
    Tariff { boundaries: tariff.boundaries, max_gap: tariff.maxGapSeconds.into(), registers: registers.collect() }
}
