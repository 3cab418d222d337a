//! An energy community in Berlin in October 2024, against bills that are computed from what each household really used.
use super::*;
use pervade_contracts::Households;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};
use std::ops::Range;

alloy_sol_types::sol! {
    function mint(address to, uint256 value);
    function approve(address spender, uint256 value);
    function balanceOf(address account) returns (uint256);
}

const HOUR: u64 = 3_600;
const QUARTER: u64 = 900;
const OCTOBER: Range<u64> = 1_727_733_600..1_730_415_600;
/// The end of summer time.
const CHANGE: u64 = 1_729_990_800;
/// The 25 hours from 22:00 before the change to 22:00 after it.
const LONGEST_DAY: Range<u64> = CHANGE - 5 * HOUR..CHANGE + 20 * HOUR;
/// 11:00 on that day.
const ELEVEN: u64 = CHANGE + 9 * HOUR;
/// The local hour at which each window ends, with the weights of import and export in 0.01 cent per kWh.
const WINDOWS: [(u64, [i64; 2]); 4] =
    [(7, [2_137, -811]), (11, [3_449, -811]), (15, [-215, 190]), (22, [3_873, -1_207])];
const DIVISOR: u64 = 100_000;
const MODULUS: u64 = 100_000_000;
const PREPAID: i128 = 15_000;

fn local_tariff(period: &Range<u64>) -> Tariff {
    let (mut boundaries, mut weights) = (vec![period.start], Vec::new());
    for (day, (hour, pair)) in (0..32).flat_map(|day| WINDOWS.map(|window| (day, window))) {
        let end = (OCTOBER.start + (24 * day + hour + u64::from(day >= 26)) * HOUR).min(period.end);
        if Some(&end) > boundaries.last() {
            boundaries.push(end);
            weights.push(pair);
        }
    }
    tariff(boundaries, 1_200, 43_000, MODULUS, &weights)
}

/// Returns the prices of the quarter hour that ends at `time`, from a clock on the wall.
const fn prices(time: u64) -> [i64; 2] {
    let start = time - QUARTER;
    match (start / HOUR + if start < CHANGE { 2 } else { 1 }) % 24 {
        7..=10 => [3_449, -811],
        11..=14 => [-215, 190],
        15..=21 => [3_873, -1_207],
        _ => [2_137, -811],
    }
}

/// A community that pays in a token, with the contract of its households' prepayments.
struct Town {
    community: Community,
    accounts: Address,
}

impl Town {
    fn new(visibility: Visibility, devices: usize) -> Self {
        let mut community = Community { divisor: DIVISOR, ..Community::new(visibility, devices) };
        let harness = &mut community.trip.harness;
        let code = include_str!("../../../../../../../tests/contracts/Token.json").rsplit('"').nth(1).unwrap();
        let token = harness.deploy(RELAYER, code, &[0; 32]).unwrap();
        let code = include_str!("../../../../../../../tests/contracts/Households.hex");
        let accounts = harness.deploy(CUSTOMER, code, &token.abi_encode()).unwrap();
        community.trip.token = token;
        for to in [SUPPLIER, CUSTOMER, RELAYER] {
            community.call(to, token, &mintCall { to, value: U256::from(u64::MAX) }).unwrap();
            community.call(to, token, &approveCall { spender: accounts, value: U256::MAX }).unwrap();
        }
        for Meter { device, .. } in community.meters.clone() {
            let household = Address::from_word(device);
            let assign = Households::assignCall { devices: vec![device], households: vec![household] };
            community.call(CUSTOMER, accounts, &assign).unwrap();
            community.call(RELAYER, accounts, &Households::prepayCall { household, amount: PREPAID as u128 }).unwrap();
        }
        Self { community: Community { gas: 0, ..community }, accounts }
    }

    fn agree(&mut self, period: &Range<u64>, meters: Range<usize>) {
        let community = &mut self.community;
        community.offer(local_tariff(period), meters);
        let approval = approveCall { spender: community.trip.escrow, value: U256::from(DEPOSIT + FEE) };
        for party in [SUPPLIER, CUSTOMER] {
            community.call(party, community.trip.token, &approval).unwrap();
        }
        community.fund();
    }

    /// Bills the meters, pays the parties and charges the households.
    fn settle(&mut self) -> Vec<Bill> {
        let community = &mut self.community;
        let bills = community.close();
        for to in [SUPPLIER, CUSTOMER] {
            community.escrow(to, &Agreement::withdrawCall { to }).unwrap();
        }
        community.call(CUSTOMER, self.accounts, &Households::chargeCall { agreement: community.trip.escrow }).unwrap();
        bills
    }

    fn tokens(&mut self, account: Address) -> i128 {
        self.community.view(self.community.trip.token, &balanceOfCall { account }).to()
    }

    fn balance(&mut self, meter: usize) -> i128 {
        let household = Address::from_word(self.community.meters[meter].device);
        self.community.view(self.accounts, &Households::balanceOfCall { household }).try_into().unwrap()
    }
}

/// Sends the readings of 200 households, and returns the bill that each must get.
fn consume(community: &mut Community, period: &Range<u64>) -> Vec<Bill> {
    let mut random = StdRng::seed_from_u64(54);
    let mut start = |device| Sample { device, time: 0, values: [random.random_range(1_000_000..9_000_000), 0] };
    let mut meters: Vec<_> = (0..200).map(&mut start).collect();
    meters[0].values[0] = MODULUS - 3_000;
    let (mut costs, mut backlog, mut late_exchange) = (vec![0; 200], Vec::new(), None);
    for time in (period.start..=period.end).step_by(QUARTER as usize) {
        community.trip.block(time - community.trip.now());
        let mut batch = Vec::new();
        for (index, meter) in meters.iter_mut().enumerate() {
            let used = [random.random_range(0..300), if index % 3 == 0 { random.random_range(0..1_500) } else { 0 }];
            for (register, used) in used.into_iter().enumerate().filter(|_| time > period.start) {
                meter.values[register] = (meter.values[register] + used) % MODULUS;
                // Household 2 has no usable reading at 11:00, so it gets the better price on both sides.
                let is_blurred = index == 2 && [ELEVEN, ELEVEN + QUARTER].contains(&time);
                costs[index] += used as i64 * if is_blurred { [-215, -811] } else { prices(time) }[register];
            }
            meter.time = time;
            match (index, time.abs_diff(ELEVEN) / QUARTER) {
                (1, 1) | (2, 0) | (3, 2..=9) => batch.push(Sample { values: [0; 2], ..*meter }),
                (4, 1) => batch.push(Sample { values: meter.values.map(|value| value + 40_000_000), ..*meter }),
                (10..=13, 0..=200) => backlog.extend([*meter; 2]),
                _ => batch.push(*meter),
            }
            if [5, 6].contains(&index) && time == ELEVEN + HOUR {
                let last = std::mem::replace(&mut meter.values, [17, 4]).into();
                // One new meter keeps the ID and is declared at the very end, and the other has a new ID.
                meter.device = if index == 5 { 5 } else { 200 };
                let successor = community.meters[meter.device].clone();
                let exchange = Exchange { meter: index as u32, time, successor, last, first: meter.values.into() };
                if index == 5 { late_exchange = Some(exchange) } else { community.exchange(exchange) }
            }
        }
        community.submit(&batch);
    }
    community.run_to(Stage::Grace);
    backlog.shuffle(&mut random);
    backlog.chunks(200).for_each(|batch| community.submit(batch));
    community.exchange(late_exchange.unwrap());
    let cents = costs.into_iter().map(|cost| (cost as f64 / DIVISOR as f64).round() as i128);
    cents
        .zip(0..)
        .map(|(cents, index)| bill(cents, if index == 2 { Quality::Estimated } else { Quality::Measured }))
        .collect()
}

fn bill_community(visibility: Visibility, period: &Range<u64>) {
    let mut town = Town::new(visibility, 201);
    town.agree(period, 0..200);
    let (expected, bills) = (consume(&mut town.community, period), town.settle());
    assert_eq!(bills.len(), 200);
    for (meter, (bill, expected)) in bills.iter().zip(&expected).enumerate() {
        assert_eq!((bill, town.balance(meter)), (expected, PREPAID - expected.amount), "{visibility:?} meter {meter}");
    }
    assert!(expected.iter().any(|bill| bill.amount < 0));
    assert_eq!(town.tokens(SUPPLIER) - i128::from(u64::MAX), expected.iter().map(|bill| bill.amount).sum::<i128>());
    assert_eq!(town.tokens(town.community.trip.escrow), 0);
    assert_eq!(town.tokens(town.accounts), (0..201).map(|meter| town.balance(meter).max(0)).sum::<i128>());
    if visibility == Public {
        let gas = town.community.gas / (200 * ((period.end - period.start) / QUARTER + 1));
        println!("{gas} gas per public message, billing included");
        assert!(gas <= 38_000, "{gas}");
    }
}

#[test]
fn bills_of_the_day_of_a_clock_change_are_right_to_the_cent() {
    [Private, Public].into_iter().for_each(|visibility| bill_community(visibility, &LONGEST_DAY));
}

#[test]
fn slow_bills_of_a_month_are_right_to_the_cent() {
    [Private, Public].into_iter().for_each(|visibility| bill_community(visibility, &OCTOBER));
}

/// The gas of a private bill does not depend on the number of readings, so each meter has only two.
fn bill_private_fleet(groups: usize) {
    let (mut town, mut escrows) = (Town::new(Private, 250 * groups), Vec::new());
    for group in 0..groups {
        town.agree(&OCTOBER, 250 * group..250 * (group + 1));
        escrows.push(town.community.trip.escrow);
    }
    town.community.trip.block(OCTOBER.end - START);
    for (time, values) in [(OCTOBER.start, [5, 5]), (OCTOBER.end, [300_000, 90_000])] {
        town.community.submit(&Vec::from_iter((0..250 * groups).map(|device| Sample { device, time, values })));
    }
    for (escrow, measurement) in escrows.into_iter().zip(1..) {
        (town.community.trip.escrow, town.community.measurement) = (escrow, measurement);
        assert!(town.settle().iter().all(|bill| bill.amount != 0));
    }
    let gas = town.community.gas / (250 * groups as u64);
    println!("{gas} gas per private meter and month");
    assert!(gas <= 100_000, "{gas}");
}

#[test]
fn a_private_meter_costs_at_most_100_000_gas_per_month() {
    bill_private_fleet(2);
}

#[test]
fn slow_each_of_10_000_private_meters_costs_at_most_100_000_gas_per_month() {
    bill_private_fleet(40);
}

#[test]
fn consecutive_periods_share_a_reading_and_a_household_can_run_into_debt() {
    let mut town = Town::new(Public, 1);
    let (start, accounts) = (ELEVEN + 4 * HOUR, town.accounts);
    let household = Address::from_word(town.community.meters[0].device);
    let refund = |amount| Households::refundCall { household, amount };
    assert!(town.community.call(SUPPLIER, accounts, &refund(1)).is_err());
    assert!(town.community.call(CUSTOMER, accounts, &refund(15_001)).is_err());
    town.community.call(CUSTOMER, accounts, &refund(14_000)).unwrap();
    let escrows = [start, start + HOUR].map(|start| {
        town.agree(&(start..start + HOUR), 0..1);
        town.community.trip.escrow
    });
    let charge = Households::chargeCall { agreement: escrows[0] };
    assert!(town.community.call(CUSTOMER, accounts, &charge).is_err());
    town.community.trip.block(start + 2 * HOUR - START);
    town.community.submit(&[0, 1, 2].map(|at| Sample {
        device: 0,
        time: start + at * HOUR,
        values: [at * at * 10_000, 0],
    }));
    for (index, cents) in [387, 1_162].into_iter().enumerate() {
        (town.community.trip.escrow, town.community.measurement) = (escrows[index], index as u64 + 1);
        assert_eq!(town.settle(), [bill(cents, Quality::Measured)]);
    }
    assert!(town.community.call(CUSTOMER, accounts, &charge).is_err());
    assert_eq!((town.balance(0), town.tokens(accounts), town.tokens(household)), (-549, 0, 14_000));
    town.community.call(RELAYER, accounts, &Households::prepayCall { household, amount: 600 }).unwrap();
    assert_eq!((town.balance(0), town.tokens(accounts), town.tokens(CUSTOMER)), (51, 51, u64::MAX.into()));
}
