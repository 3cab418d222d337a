//! The holds of agreements. A forwarding contract stands at the address of the Agreements contract.
use super::{OTHER, OWNER, RELAYER, send};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::{MemberConfig, PervadeConfig};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded, NotAuthorized},
    IPrivateStreams as abi,
    ISettlement::{
        InvalidDeviceList, UnderAgreement, coversDevicesCall, defineDeviceListCall, setHoldCall, startDeadlineCall,
    },
    IThings, Rules,
    addresses::{AGREEMENTS_ADDRESS, THINGS_ADDRESS},
    private::{
        BatchHeader, COMPARED_DEVICES_MAX, DAY_SECONDS, DEVICE_EXCEPTIONS_MAX, LIST_PAGES_MAX, ListedDevice,
        PAGE_DEVICES_MAX, SparedDays, device_list_id, device_page_hash, device_pages, layout::HOLD_MARGIN_SHIFT,
    },
};
use pervade_evm_ext::test_utils::{Failure, Harness, forwarder};
use pervade_precompiles::things::private::{self, Scope};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

const ARBITER: Address = Address::repeat_byte(0xa4);
/// The day after the last one that a tombstone can name.
const FOREVER: u64 = 1 << 32;

/// Returns the tag of a device. Number zero is the whole fleet.
fn tag(number: u64) -> B256 {
    U256::from(number).into()
}

fn days(first: u32, last: u32) -> Range<u64> {
    u64::from(first)..u64::from(last) + 1
}

/// Returns exceptions by device number.
fn numbered(spared: &[SparedDays]) -> Vec<(u64, Range<u64>)> {
    spared.iter().map(|it| (U256::from_be_bytes(it.device.0).to(), days(it.firstDay, it.lastDay))).collect()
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

    /// Returns the days and the exceptions of a tombstone, as a node reads them now.
    fn tombstone(&mut self, index: u64) -> (Range<u64>, Vec<(u64, Range<u64>)>) {
        let stream = self.stream;
        let found = self.harness.as_protocol(THINGS_ADDRESS, |frame| {
            let tombstone = private::tombstones(frame, stream, index)?.remove(0);
            let holds = private::hold_history(frame, stream, std::slice::from_ref(&tombstone))?;
            Ok((days(tombstone.firstDay, tombstone.lastDay), numbered(&holds.spared_by(&tombstone))))
        });
        found.unwrap()
    }

    fn last_tombstone(&mut self) -> (Range<u64>, Vec<(u64, Range<u64>)>) {
        let stream = self.stream;
        let record = self.harness.as_protocol(THINGS_ADDRESS, |frame| private::stream(frame, stream));
        self.tombstone(record.unwrap().tombstones - 1)
    }

    /// Returns the exceptions of a tombstone that apply to one device.
    fn spared(&mut self, index: u64, device: u64) -> Vec<(u64, Range<u64>)> {
        let call = abi::tombstoneOfCall { stream: self.stream, index, device: tag(device) };
        numbered(&send(&mut self.harness, OTHER, &call).unwrap().spared)
    }

    /// Commits a batch of one day, and sets a retention period that has expired it.
    fn commit_expired(&mut self, day: u64) {
        let stream = self.stream;
        let time_ms = day * DAY_SECONDS * 1_000;
        let commit = abi::commitCall { stream, sequence: 1, root: tag(1), count: 1, firstMs: time_ms, lastMs: time_ms };
        send(&mut self.harness, RELAYER, &commit).unwrap();
        send(&mut self.harness, OWNER, &abi::setRetentionCall { stream, retentionDays: 1 }).unwrap();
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
    // The long batch can have a message that reaches into this hold.
    let later = (9, today..today + 1);

    let expire = abi::expireCall { stream };
    send(&mut fleet.harness, OTHER, &expire).unwrap();
    let spared = vec![(7, long.clone()), (8, short.clone()), later.clone()];
    assert_eq!(fleet.last_tombstone(), (today - 365..today - 10, spared));

    // The days of the short agreement expire on the day after its end, although the long one is still open.
    fleet.hold(2, 8, short, &[]).unwrap();
    assert!(send(&mut fleet.harness, OTHER, &expire).is_err_and(|it| it.is(&abi::NothingExpired {})));
    fleet.harness.next_block(DAY_SECONDS);
    send(&mut fleet.harness, OTHER, &expire).unwrap();
    assert_eq!(fleet.last_tombstone(), (today - 30..today - 9, vec![(7, long), later]));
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
fn retention_spares_only_the_held_devices_however_many_they_are() {
    let most_checked = Rules::LATEST.limits.holds_checked_max as u64;
    for count in [most_checked, most_checked + 1] {
        let mut fleet = Fleet::new();
        let expire = abi::expireCall { stream: fleet.stream };
        let day = fleet.harness.block().1 / DAY_SECONDS - 10;
        fleet.commit_expired(day);
        // Each hold starts on a day of its own, which makes the check the most expensive.
        let holds = Vec::from_iter((1..=count).map(|device| (device, day - device..day + 1)));
        for (device, held) in holds.clone() {
            fleet.hold(device, device, held, &[OTHER]).unwrap();
        }
        send(&mut fleet.harness, OTHER, &expire).unwrap();
        assert!(fleet.harness.gas_used < pervade_chainspec::params::TRANSACTION_GAS_MAX, "{}", fleet.harness.gas_used);
        assert_eq!(fleet.last_tombstone(), (day..day + 1, holds.clone()));
        assert_eq!(fleet.spared(0, count), [(count, day - count..day + 1)]);
        assert!(fleet.spared(0, count + 1).is_empty());

        // The next tombstone erases a released device, and the first one stays as it was.
        fleet.hold(1, 1, 0..0, &[]).unwrap();
        fleet.harness.next_block(DAY_SECONDS);
        send(&mut fleet.harness, OTHER, &expire).unwrap();
        assert_eq!(fleet.last_tombstone(), (day - 1..day + 1, holds[1..].to_vec()));
        assert_eq!(fleet.tombstone(0).1, holds);
    }
}

/// The model copies the holds whenever a tombstone is made, which the chain cannot afford.
#[test]
fn a_tombstone_spares_forever_exactly_what_was_held_when_it_was_made() {
    let device_days = |spans: Vec<(u64, Range<u64>)>| {
        BTreeSet::from_iter(spans.into_iter().flat_map(|(device, held)| held.map(move |day| (device, day))))
    };
    for seed in 0..8 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut fleet = Fleet::new();
        let mut holds = BTreeMap::<(u64, u64), Range<u64>>::new();
        let mut expected = Vec::new();
        for step in 0..64 {
            let device: u64 = rng.random_range(0..4);
            let first: u64 = rng.random_range(1..4);
            if step % 8 == 7 {
                let applies = |held_device: u64| device == 0 || held_device == 0 || held_device == device;
                let spared = holds.iter().filter(|(key, held)| applies(key.1) && held.contains(&first));
                let spared = device_days(spared.map(|(key, held)| (key.1, held.clone())).collect());
                assert_eq!(fleet.erases(device, first as u32), spared.is_empty(), "seed {seed}");
                expected.push(spared);
            } else {
                // An empty span releases the hold, and another one may replace it.
                let id: u64 = rng.random_range(0..2);
                let length: u64 = rng.random_range(0..3);
                fleet.hold(id, device, first..first + length, &[OTHER]).unwrap();
                holds.insert((id, device), first..first + length);
            }
        }

        for (index, expected) in (0..).zip(expected) {
            assert_eq!(device_days(fleet.tombstone(index).1), expected, "seed {seed}");
            for device in 0..4 {
                let own = BTreeSet::from_iter(expected.iter().copied().filter(|it| it.0 == 0 || it.0 == device));
                assert_eq!(device_days(fleet.spared(index, device)), own, "seed {seed}");
            }
        }
    }
}

#[test]
fn the_last_exception_of_a_device_extends_over_its_further_holds() {
    let mut fleet = Fleet::new();
    let erase = abi::eraseCall { stream: fleet.stream, device: tag(7), firstDay: 0, lastDay: 999 };
    let last = DEVICE_EXCEPTIONS_MAX as u64;
    let mut expected = Vec::from_iter((1..=last).map(|id| (7, 2 * id..2 * id + 1)));
    for id in 1..=last {
        fleet.hold(id, 7, 2 * id..2 * id + 1, &[OTHER]).unwrap();
    }
    send(&mut fleet.harness, OWNER, &erase).unwrap();
    assert_eq!(fleet.last_tombstone().1, expected);

    fleet.hold(last + 1, 7, 900..901, &[OTHER]).unwrap();
    send(&mut fleet.harness, OWNER, &erase).unwrap();
    expected[DEVICE_EXCEPTIONS_MAX - 1] = (7, 2 * last..901);
    assert_eq!(fleet.last_tombstone().1, expected);
}

#[test]
fn a_fleet_has_few_pending_erasures_for_all_devices() {
    let mut fleet = Fleet::new();
    let most = Rules::LATEST.limits.private_fleet_erasures_max;
    fleet.hold(1, 7, 10..11, &[OTHER]).unwrap();
    assert!((0..most).all(|_| !fleet.erases(0, 10)));
    let erase = abi::eraseCall { stream: fleet.stream, device: tag(0), firstDay: 10, lastDay: 10 };
    let exceeded = LimitExceeded { limit: Limit::PendingErasures, maximum: U256::from(most) };
    assert!(send(&mut fleet.harness, OWNER, &erase).is_err_and(|it| it.is(&exceeded)));
    assert_eq!([fleet.erases(7, 10), fleet.erases(0, 11)], [false, true]);
}

#[test]
fn too_many_holds_to_check_keep_an_erasure_pending_but_spare_nothing_more() {
    for erased in [7, 0] {
        let mut fleet = Fleet::new();
        for id in 1..=257 {
            assert!(id < 257 || fleet.erases(erased, 30));
            fleet.hold(id, if erased == 0 { id } else { erased }, 10..12, &[OTHER]).unwrap();
        }
        assert_eq!([fleet.erases(erased, 9), fleet.erases(erased, 30), fleet.erases(8, 30)], [true, false, true]);
        assert_eq!(fleet.tombstone(2), (30..31, Vec::new()));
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
        // An erasure that stays pending also stores its own row.
        assert!(fleet.harness.gas_used < if is_erased { 200_000 } else { 300_000 }, "{}", fleet.harness.gas_used);
    }
    assert_eq!(fleet.last_tombstone().1, Vec::from_iter((1..=20_000).map(|device| (device, 10..12))));
    assert_eq!(fleet.spared(3, 9_999), [(9_999, 10..12)]);
    assert!(fleet.harness.gas_used < 100_000, "{}", fleet.harness.gas_used);
}

/// Returns devices that are listed for all of a hold's time.
fn listed(numbers: impl IntoIterator<Item = u64>) -> Vec<ListedDevice> {
    numbers.into_iter().map(|number| ListedDevice { tag: tag(number), from: 0, until: 0 }).collect()
}

impl Fleet {
    /// Defines a list, with one call for each page.
    fn define(&mut self, pages: &[&[ListedDevice]]) -> Result<B256, Failure> {
        let stream = self.stream;
        self.harness.gas_limit = 1 << 24;
        for page in pages {
            let call = defineDeviceListCall { stream, newPages: vec![page.to_vec()], pages: Vec::new() };
            send(&mut self.harness, OTHER, &call)?;
        }
        let pages = pages.iter().map(|page| device_page_hash(page)).collect();
        send(&mut self.harness, OTHER, &defineDeviceListCall { stream, newPages: Vec::new(), pages })
    }

    /// Sets a hold with a margin of one day on a device or a list, for some Unix seconds.
    fn hold_narrowly(&mut self, device: B256, time: Range<u64>) {
        let id = U256::ONE | (U256::from(DAY_SECONDS) << HOLD_MARGIN_SHIFT);
        let call =
            setHoldCall { id, device, fromTime: time.start, toTime: time.end, ..self.call(0, 0, 0..0, &[OTHER]) };
        self.harness.send(OTHER, AGREEMENTS_ADDRESS, U256::ZERO, &call).unwrap();
    }

    /// Returns the readers of some devices or of all, ordered by device.
    fn readers(&mut self, devices: Option<[u64; 3]>) -> Vec<private::Reader> {
        let stream = self.stream;
        let readers = self.harness.as_protocol(THINGS_ADDRESS, |frame| match devices {
            Some(numbers) => private::readers_of(frame, stream, &numbers.map(tag).into()),
            None => private::readers(frame, stream),
        });
        let mut readers = readers.unwrap();
        for member in (1..=3).filter(|_| devices.is_none()) {
            let is_named =
                self.harness.as_protocol(THINGS_ADDRESS, |frame| private::names_reader(frame, stream, member));
            assert_eq!(is_named.unwrap(), readers.iter().any(|it| it.member == member));
        }
        readers.sort_by_key(|it| it.device);
        readers
    }
}

#[test]
fn a_hold_on_a_list_shares_and_spares_the_same_as_a_hold_on_each_device() {
    let day = |number: u64| number * DAY_SECONDS;
    let first = listed(1..=300);
    // Device 7 leaves at noon on day 103, device 8 leaves the list, and device 301 joins on day 105.
    let mut second = listed((1..=301).filter(|number| *number != 8));
    second[6].until = day(103) + DAY_SECONDS / 2;
    second[299].from = day(105);
    assert_eq!(device_pages(&first).len(), 2);

    let [mut by_list, mut by_device] = [Fleet::new(), Fleet::new()];
    let mut outcomes = Vec::new();
    for (devices, time) in [(&first, day(100)..day(110)), (&second, day(100)..day(110)), (&second, 0..0)] {
        let list = by_list.define(&device_pages(devices)).unwrap();
        by_list.hold_narrowly(list, time.clone());
        by_device.hold_narrowly(tag(8), 0..0);
        devices.iter().for_each(|it| by_device.hold_narrowly(it.tag, it.cut(&time)));

        for selected in [None, Some([7, 301, 999])] {
            assert_eq!(by_list.readers(selected), by_device.readers(selected));
        }
        let erasures = [(0, 103), (0, 108), (7, 104), (7, 105), (8, 105), (301, 103), (301, 104), (999, 105)];
        let [complete, control] =
            [&mut by_list, &mut by_device].map(|fleet| erasures.map(|(device, day)| fleet.erases(device, day)));
        assert_eq!(complete, control);
        outcomes.push((by_list.readers(None).len(), complete));
    }
    assert_eq!(
        outcomes,
        [
            (300, [false, false, false, false, false, true, true, true]),
            (300, [false, false, false, true, true, true, false, true]),
            (0, [true; 8]),
        ]
    );

    // The holds have ended, and each tombstone still has the exceptions of its time.
    for index in 0..3 * 8 {
        assert_eq!(by_list.tombstone(index), by_device.tombstone(index), "tombstone {index}");
        for device in [1, 7, 8, 256, 301, 999] {
            assert_eq!(by_list.spared(index, device), by_device.spared(index, device), "{index}, device {device}");
        }
    }
    assert_eq!([0, 8].map(|index| by_list.spared(index, 7)), [[(7, 99..111)], [(7, 99..105)]]);
}

#[test]
fn a_list_has_ascending_devices_within_the_limits() {
    let mut fleet = Fleet::new();
    let is_refused = |result: Result<B256, Failure>| result.is_err_and(|it| it.is(&InvalidDeviceList {}));
    let named = |tag| vec![ListedDevice { tag, from: 0, until: 0 }];
    let too_long = listed(1..=PAGE_DEVICES_MAX as u64 + 1);
    let wide = [B256::ZERO, fleet.stream, device_list_id(&[])].map(named);
    for page in [listed([2, 1]), listed([1, 1]), Vec::new(), too_long.clone()].iter().chain(&wide) {
        assert!(is_refused(fleet.define(&[page])), "{page:?}");
    }
    assert!(is_refused(fleet.define(&[&listed([1, 3]), &listed([3, 4])])));
    let unknown = defineDeviceListCall { stream: fleet.stream, newPages: Vec::new(), pages: vec![tag(1)] };
    assert!(is_refused(send(&mut fleet.harness, OTHER, &unknown)));

    let singles = Vec::from_iter(too_long.chunks(1));
    assert!(is_refused(fleet.define(&singles[..=LIST_PAGES_MAX])));
    fleet.define(&singles[..LIST_PAGES_MAX]).unwrap();
    let full = &too_long[..PAGE_DEVICES_MAX];
    assert_eq!(fleet.define(&[full]).unwrap(), device_list_id(&[device_page_hash(full)]));
}

#[test]
fn a_list_covers_another_only_if_that_shares_no_more_and_differs_in_few_pages() {
    let mut fleet = Fleet::new();
    let mut covers = |outer: &[ListedDevice], inner: &[ListedDevice]| {
        let [outer, inner] = [outer, inner].map(|it| fleet.define(&device_pages(it)).unwrap());
        let call = coversDevicesCall { stream: fleet.stream, outer, inner };
        send(&mut fleet.harness, OTHER, &call).unwrap()
    };
    let during = |from, until| [ListedDevice { tag: tag(1), from, until }];
    let inner = [(5, 9), (6, 8), (4, 9), (5, 10), (5, 0)];
    assert_eq!(
        inner.map(|(from, until)| covers(&during(5, 9), &during(from, until))),
        [true, true, false, false, false]
    );
    assert_eq!([covers(&listed(1..=3), &listed(1..=2)), covers(&listed(1..=2), &listed(1..=3))], [true, false]);

    // The common pages do not count.
    let most = COMPARED_DEVICES_MAX as u64;
    assert_eq!([most, most + 1].map(|count| covers(&listed(1..=count), &[])), [true, false]);
    assert!(covers(&listed(1..=most + 1), &listed(1..=most)));
}
