//! The holds of agreements. A forwarding contract stands at the address of the Agreements contract.
use super::{OTHER, OWNER, RELAYER, send};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::{MemberConfig, PervadeConfig};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded, NotAuthorized},
    IPrivateStreams as abi,
    ISettlement::{UnderAgreement, setHoldCall, startDeadlineCall},
    IThings,
    addresses::{AGREEMENTS_ADDRESS, THINGS_ADDRESS},
    private::{BatchHeader, DAY_SECONDS},
};
use pervade_evm_ext::test_utils::{Failure, Harness, forwarder};
use pervade_precompiles::things::private::{self, Scope};
use std::ops::Range;

const ARBITER: Address = Address::repeat_byte(0xa4);
/// The day after the last one that a tombstone can name.
const FOREVER: u64 = 1 << 32;

/// Returns the tag of a device. Number zero is the whole fleet.
fn tag(number: u64) -> B256 {
    U256::from(number).into()
}

/// A private fleet of member 1. [`OTHER`] acts for member 2, and [`ARBITER`] for member 3.
struct Fleet {
    harness: Harness,
    stream: B256,
}

impl Fleet {
    fn new() -> Self {
        let mut chain = PervadeConfig::new(Vec::new(), 200_000_000);
        let members = [("carrier", OWNER), ("retailer", OTHER), ("arbiter", ARBITER)];
        chain.members = members.map(|(name, admin)| MemberConfig::new(name, admin)).to_vec().into();
        let code = forwarder(THINGS_ADDRESS, 0xf1);
        let mut harness = Harness::with_code(chain, &[OWNER, OTHER, RELAYER], &[(AGREEMENTS_ADDRESS, &code)]);
        let call = abi::registerPrivateCall {
            blindedId: tag(1),
            isFleet: true,
            definitionHash: tag(1),
            gateways: vec![RELAYER],
        };
        Self { stream: send(&mut harness, OWNER, &call).unwrap(), harness }
    }

    fn call(&self, id: u64, device: u64, days: Range<u64>, readers: &[Address]) -> setHoldCall {
        setHoldCall {
            id: U256::from(id),
            stream: self.stream,
            device: tag(device),
            fromTime: days.start * DAY_SECONDS,
            toTime: days.end * DAY_SECONDS,
            readers: readers.to_vec(),
        }
    }

    fn hold(&mut self, id: u64, device: u64, days: Range<u64>, readers: &[Address]) -> Result<(), Failure> {
        let call = self.call(id, device, days, readers);
        self.harness.send(OTHER, AGREEMENTS_ADDRESS, U256::ZERO, &call).map(drop)
    }

    fn erases(&mut self, device: u64, day: u32) -> bool {
        let call = abi::eraseCall { stream: self.stream, device: tag(device), firstDay: day, lastDay: day };
        send(&mut self.harness, OWNER, &call).unwrap().isComplete
    }

    /// Returns the days of the latest tombstone, and its exceptions by device number.
    fn last_tombstone(&mut self) -> (Range<u64>, Vec<(u64, Range<u64>)>) {
        let stream = self.stream;
        let all = self.harness.as_protocol(THINGS_ADDRESS, |frame| private::tombstones(frame, stream, 0));
        let last = all.unwrap().pop().unwrap();
        let days = |first: u32, last: u32| u64::from(first)..u64::from(last) + 1;
        let spared =
            last.spared.iter().map(|it| (U256::from_be_bytes(it.device.0).to(), days(it.firstDay, it.lastDay)));
        (days(last.firstDay, last.lastDay), spared.collect())
    }

    /// Returns what a member may read of a batch from the first second of a day.
    fn scope(&mut self, member: u32, day: u64) -> Scope {
        let stream = self.stream;
        let time_ms = day * DAY_SECONDS * 1_000;
        let batch = BatchHeader { count: 1, firstMs: time_ms, lastMs: time_ms, ..BatchHeader::default() };
        let scope = self.harness.as_protocol(THINGS_ADDRESS, |frame| {
            Ok(private::scope(&private::stream(frame, stream)?, &private::readers(frame, stream)?, member, &batch))
        });
        scope.unwrap()
    }
}

#[test]
fn only_the_agreements_contract_sets_holds_and_deadlines() {
    let mut fleet = Fleet::new();
    let hold = fleet.call(1, 1, 1..2, &[OTHER]);
    let refusal = NotAuthorized { caller: OWNER };
    assert!(send(&mut fleet.harness, OWNER, &hold).is_err_and(|it| it.is(&refusal)));
    assert!(send(&mut fleet.harness, OWNER, &startDeadlineCall { duration: 1 }).is_err_and(|it| it.is(&refusal)));
    fleet.hold(1, 1, 1..2, &[OTHER; 8]).unwrap();
    let exceeded = LimitExceeded { limit: Limit::HoldReaders, maximum: U256::from(8) };
    assert!(fleet.hold(1, 1, 1..2, &[OTHER; 9]).unwrap_err().is(&exceeded));
}

#[test]
fn a_deadline_costs_the_same_whatever_its_second_and_the_other_deadlines() {
    let mut harness = Fleet::new().harness;
    harness.as_protocol(THINGS_ADDRESS, pervade_precompiles::things::advance_uptime).unwrap();
    // The set is empty, has the second, has only its word, and lacks the word after second 511. Each duration has two
    // bytes that are not zero, so the calldata costs the same.
    let gas = [510, 510, 511, 513].map(|duration| {
        harness.send(OTHER, AGREEMENTS_ADDRESS, U256::ZERO, &startDeadlineCall { duration }).unwrap();
        harness.gas_used
    });
    assert_eq!(gas, [gas[0]; 4]);
}

#[test]
fn a_hold_grants_only_its_device_and_time_until_it_is_replaced() {
    let mut fleet = Fleet::new();
    fleet.hold(1, 7, 10..12, &[OWNER, OTHER, RELAYER, Address::ZERO]).unwrap();
    fleet.hold(2, 0, 12..13, &[ARBITER]).unwrap();
    let truck = || Scope::Devices(vec![tag(7)]);
    assert_eq!([9, 10, 11, 12].map(|day| fleet.scope(2, day)), [Scope::None, truck(), truck(), Scope::None]);
    assert_eq!([11, 12].map(|day| fleet.scope(3, day)), [Scope::None, Scope::All]);
    fleet.hold(1, 7, 11..12, &[OTHER]).unwrap();
    fleet.hold(2, 0, 12..13, &[]).unwrap();
    assert_eq!([fleet.scope(2, 10), fleet.scope(2, 11), fleet.scope(3, 12)], [Scope::None, truck(), Scope::None]);
}

#[test]
fn members_learn_when_a_hold_no_longer_lets_them_read() {
    let mut fleet = Fleet::new();
    let mut ended = |days: Range<u64>, readers: &[Address]| {
        fleet.hold(1, 7, days, readers).unwrap();
        let event = fleet.harness.logs.iter().find_map(|log| abi::AccessEnded::decode_log_data(&log.data).ok());
        event.map(|it| (it.members, it.fromTime / DAY_SECONDS..it.toTime / DAY_SECONDS))
    };
    assert_eq!(ended(10..12, &[OTHER]), None);
    assert_eq!(ended(10..14, &[OTHER, ARBITER]), None);
    assert_eq!(ended(10..14, &[OTHER]), Some((vec![3], 10..14)));
    assert_eq!(ended(10..13, &[OTHER]), Some((vec![2], 10..14)));
    assert_eq!(ended(10..13, &[]), Some((vec![2], 10..13)));
}

#[test]
fn erasure_and_retirement_wait_for_the_last_hold() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let holds = [(1, 0, 20..21), (2, 7, 10..12), (3, 7, 10..11)];
    for (id, device, days) in holds.clone() {
        fleet.hold(id, device, days, &[OTHER]).unwrap();
    }
    assert_eq!([(7, 10), (7, 11), (0, 11), (8, 20)].map(|(device, day)| fleet.erases(device, day)), [false; 4]);
    assert_eq!([(7, 9), (7, 12), (8, 11), (0, 19)].map(|(device, day)| fleet.erases(device, day)), [true; 4]);
    let complete = abi::completeErasureCall { stream, erasure: 1 };
    let retire = IThings::retireCall { thing: stream };
    for (id, device, days) in holds {
        assert!(send(&mut fleet.harness, OWNER, &complete).is_err_and(|it| it.is(&UnderAgreement { stream })));
        assert!(send(&mut fleet.harness, OWNER, &retire).is_err_and(|it| it.is(&UnderAgreement { stream })));
        // A second release must not count against another hold.
        (0..2).for_each(|_| fleet.hold(id, device, days.clone(), &[]).unwrap());
    }
    send(&mut fleet.harness, OWNER, &complete).unwrap();
    send(&mut fleet.harness, OWNER, &retire).unwrap();
    fleet.hold(4, 7, 1..2, &[ARBITER]).unwrap();
}

#[test]
fn a_long_agreement_and_a_misdated_message_delay_the_retention_of_nothing_else() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let today = fleet.harness.block().1 / DAY_SECONDS;
    let [first_ms, last_ms] = [today - 365, today].map(|day| day * DAY_SECONDS * 1_000);
    let commit = abi::commitCall { stream, sequence: 1, root: tag(1), count: 1, firstMs: first_ms, lastMs: last_ms };
    send(&mut fleet.harness, RELAYER, &commit).unwrap();
    send(&mut fleet.harness, OWNER, &abi::setRetentionCall { stream, retentionDays: 10 }).unwrap();
    let long = today - 300..today + 300;
    let short = today - 30..today - 20;
    fleet.hold(1, 7, long.clone(), &[OTHER]).unwrap();
    fleet.hold(2, 8, short.clone(), &[OTHER]).unwrap();
    fleet.hold(3, 9, today..today + 1, &[OTHER]).unwrap();
    let later = (0, today..FOREVER);

    let expire = abi::expireCall { stream };
    send(&mut fleet.harness, OTHER, &expire).unwrap();
    let spared = vec![later.clone(), (7, long.clone()), (8, short.clone())];
    assert_eq!(fleet.last_tombstone(), (today - 365..today - 10, spared));

    // The days of the short agreement expire on the day after its end, although the long one is still open.
    fleet.hold(2, 8, short, &[]).unwrap();
    assert!(send(&mut fleet.harness, OTHER, &expire).is_err_and(|it| it.is(&abi::NothingExpired {})));
    fleet.harness.next_block(DAY_SECONDS);
    send(&mut fleet.harness, OTHER, &expire).unwrap();
    assert_eq!(fleet.last_tombstone(), (today - 30..today - 9, vec![later, (7, long)]));
}

#[test]
fn a_pending_erasure_is_repeated_for_what_agreements_have_released() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    // The set of the first days has 256 of them in a word, and 65,536 under a word of its next level.
    let holds = vec![(1, 255..256), (2, 256..257), (3, 70_000..70_001)];
    for (device, days) in holds.clone() {
        fleet.hold(device, device, days, &[OTHER]).unwrap();
    }
    send(&mut fleet.harness, OWNER, &abi::eraseCall { stream, device: tag(0), firstDay: 0, lastDay: u32::MAX })
        .unwrap();
    assert_eq!(fleet.last_tombstone(), (0..FOREVER, holds.clone()));

    let complete = abi::completeErasureCall { stream, erasure: 1 };
    for (released, (device, days)) in holds.iter().enumerate() {
        fleet.harness.next_block(DAY_SECONDS);
        assert!(send(&mut fleet.harness, OTHER, &complete).is_err_and(|it| it.is(&UnderAgreement { stream })));
        fleet.hold(*device, *device, days.clone(), &[]).unwrap();
        send(&mut fleet.harness, OTHER, &complete).unwrap();
        assert_eq!(fleet.last_tombstone().1, holds[released + 1..]);
    }
    assert!(send(&mut fleet.harness, OTHER, &complete).is_err_and(|it| it.is(&abi::UnknownErasure { erasure: 1 })));
}

#[test]
fn a_tombstone_with_the_most_exceptions_fits_a_transaction() {
    let mut fleet = Fleet::new();
    let erase = abi::eraseCall { stream: fleet.stream, device: tag(0), firstDay: 0, lastDay: 999 };
    for id in 1..=257 {
        fleet.hold(id, id, id..id + 1, &[OTHER]).unwrap();
    }
    send(&mut fleet.harness, OWNER, &erase).unwrap();
    assert!(fleet.harness.gas_used < pervade_chainspec::params::TRANSACTION_GAS_MAX, "{}", fleet.harness.gas_used);
    let checked = (1..=256).map(|id| (id, id..id + 1));
    assert_eq!(fleet.last_tombstone().1, Vec::from_iter([(0, 257..FOREVER)].into_iter().chain(checked)));
}

#[test]
fn too_many_holds_to_check_cover_all_later_days() {
    for erased in [7, 0] {
        let mut fleet = Fleet::new();
        for id in 1..=257 {
            assert!(id < 257 || fleet.erases(erased, 30));
            fleet.hold(id, if erased == 0 { id } else { erased }, 10..12, &[OTHER]).unwrap();
        }
        assert_eq!([fleet.erases(erased, 9), fleet.erases(erased, 30), fleet.erases(8, 30)], [true, false, true]);
        assert_eq!(fleet.scope(2, 30), Scope::None);
    }
}

#[test]
fn long_gas_does_not_grow_with_twenty_thousand_holds_on_a_fleet() {
    let mut fleet = Fleet::new();
    for id in 1..=20_000 {
        fleet.hold(id, id, 10..12, &[OWNER, OTHER]).unwrap();
        assert!(id == 1 || fleet.harness.gas_used < 200_000, "{}", fleet.harness.gas_used);
    }
    for (device, day, is_erased) in [(9_999, 11, false), (9_999, 12, true), (20_001, 11, true), (0, 11, false)] {
        assert_eq!(fleet.erases(device, day), is_erased);
        // An erasure that stays pending stores a tombstone with an exception, and its own row.
        assert!(fleet.harness.gas_used < if is_erased { 200_000 } else { 300_000 }, "{}", fleet.harness.gas_used);
    }
}
