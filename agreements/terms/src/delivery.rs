//! Tells from one value whether it can end a shipment, so that an agent need not run the terms for each reading.
use crate::{
    series::{text, value_of},
    templates,
};
use alloy_primitives::{B256, Log};
use alloy_sol_types::SolValue;
use pervade_contracts::ISemantics::Observed;
use pervade_semantics::ValueKind;

/// More than the units of 1e-7 degrees of latitude in a meter.
const UNITS_PER_METER: i128 = 90;
/// More than the degrees of longitude that are as long as one of latitude, up to the 80 degrees that the terms allow.
const LONGITUDE_FACTOR: i128 = 6;
const HALF_TURN: i128 = 1_800_000_000;

alloy_sol_types::sol! {
    /// The layout of `ColdChainTerms.Parameters`.
    struct Parameters {
        int256[10] prices; string handover; int64 latitude; int64 longitude; int256 radiusMeters;
        int256[3] origin; int256[3] stayBudgetAndAccuracy; int256[7] assumptions;
    }
}

/// The values that the template `cold-chain` can take for a delivery. Without one, no bill is complete before its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// The value of the text that the receiver scans.
    Handover(i128),
    /// A box around the destination, in units of 1e-7 degrees.
    Area {
        /// The latitude of the center.
        latitude: i128,
        /// The longitude of the center.
        longitude: i128,
        /// The distance from the center to the northern edge.
        reach: i128,
    },
}

impl Delivery {
    /// Returns what ends an item, or `None` if any reading can.
    pub fn of(terms_hash: B256, parameters: &[u8]) -> Option<Self> {
        templates::by_code_hash(terms_hash).filter(|template| template.name == "cold-chain")?;
        let it = Parameters::abi_decode_validate(parameters).ok()?;
        if !it.handover.is_empty() {
            return Some(Self::Handover(text(&it.handover)));
        }
        // The terms round distances down to meters.
        let reach = (i128::from(u32::try_from(it.radiusMeters).ok()?) + 2) * UNITS_PER_METER;
        Some(Self::Area { latitude: it.latitude.into(), longitude: it.longitude.into(), reach })
    }

    /// Returns whether a log has a reading that may show the delivery.
    pub fn may_be_in(self, log: &Log) -> bool {
        Observed::from_log(log).iter().flat_map(Observed::observations).any(|it| {
            let value = ValueKind::ALL.get(it.kind as usize).and_then(|kind| value_of(*kind, it.number, &it.data));
            value.is_some_and(|value| self.may_be(value))
        })
    }

    /// Returns whether the value of a reading may show the delivery.
    pub fn may_be(self, value: i128) -> bool {
        match self {
            Self::Handover(scan) => value == scan,
            Self::Area { latitude, longitude, reach } => {
                let east = (i128::from(value as i64) - longitude + HALF_TURN).rem_euclid(2 * HALF_TURN) - HALF_TURN;
                ((value >> 64) - latitude).abs() <= reach && east.abs() <= LONGITUDE_FACTOR * reach
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Input, Period,
        series::{Reading, position},
    };
    use alloy_primitives::I256;

    #[test]
    fn every_value_that_completes_a_bill_is_recognized() {
        let terms = &templates::by_name("cold-chain").unwrap().terms;
        let wide = I256::unchecked_from::<i64>;
        for (handover, latitude, longitude) in
            [("", 0, 1), ("", 800_000_000, 1_800_000_000), ("", -339_000_000, -5), ("load 7", 0, 0)]
        {
            let prices = [100, 200, 800, 0, 1, 800, 1, 0, 0, 1].map(wide);
            let assumptions = [30, 24_000, 9_000, 90, 1_000, -3_000, 5_000].map(wide);
            let parameters = Parameters {
                prices,
                handover: handover.into(),
                latitude,
                longitude,
                radiusMeters: wide(100),
                origin: [I256::ZERO; 3],
                stayBudgetAndAccuracy: [I256::ZERO; 3],
                assumptions,
            }
            .abi_encode();
            let delivery = Delivery::of(terms.code_hash(), &parameters).unwrap();
            assert_eq!(Delivery::of(B256::ZERO, &parameters), None);
            let wrapped = |east: i64| (longitude + east + 1_800_000_000) % 3_600_000_000 - 1_800_000_000;
            let near = [0, 9_083, -9_083, 52_300, -52_300, 99_000]
                .into_iter()
                .flat_map(|by| [position(latitude + by, longitude), position(latitude, wrapped(by))]);
            let outcomes = Vec::from_iter(near.chain([text("load 7"), text("load 8")]).map(|value| {
                // The truck starts 11 km to the south.
                let from = Reading { time: 1_000, value: position(latitude - 1_000_000, longitude), flags: 0 };
                let [fix, probe] = [value, 500].map(|value| Reading { time: 2_000, value, flags: 0 });
                let series = vec![vec![from, fix], vec![probe]];
                let period = Period { index: 0, start: 1_000, end: 9_000, is_last: true, seconds: 8_000 };
                let input = Input { parameters: parameters.clone().into(), period, series, ..Input::default() };
                (terms.evaluate(&input).unwrap().completed_at.is_some(), delivery.may_be(value))
            }));
            assert_eq!(
                [(true, true), (false, false), (true, false)].map(|it| outcomes.contains(&it)),
                [true, true, false]
            );
        }
    }
}
