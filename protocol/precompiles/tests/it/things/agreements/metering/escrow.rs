//! Corrections, disputes, keys and holds. The replay chain has each invalid term and limit.
use super::*;

const FLAT: [[i64; 2]; 3] = [[10, 0]; 3];

/// Returns a community in its grace period. Meter 0 has used 120. Meter 1 has too, but was reset halfway.
fn with_reset(visibility: Visibility) -> Community {
    let mut community = Community::new(visibility, 2).funded(short_tariff(FLAT));
    community.run_to(Stage::Grace);
    for second in (0..=120).step_by(10) {
        let values = [5_000 + second, if second < 60 { 5_000 + second } else { second - 55 }];
        community.submit(&[0, 1].map(|device| Sample { device, time: BEGIN + second, values: [values[device], 0] }));
    }
    community
}

fn correct(community: &mut Community, party: Address, meter: u32, amount: i128) -> bool {
    community.escrow(party, &Metered::proposeCorrectionCall { meter, amount }).is_ok()
}

#[test]
fn a_bill_needs_no_latest_values_and_the_supplier_cannot_stop_them_meanwhile() {
    let stop = |community: &mut Community| {
        let (thing, options) = (community.trip.terms.thing, pervade_contracts::OPTION_NO_LATEST);
        community.trip.things(SUPPLIER, &IThings::setOptionsCall { thing, options }).map(drop)
    };
    assert!(stop(&mut with_reset(Public)).unwrap_err().is(&abi::UnderMeasurement { measurement: 1 }));
    let mut community = Community::new(Public, 1);
    stop(&mut community).unwrap();
    let mut community = community.funded(short_tariff(FLAT));
    community.run_to(Stage::Grace);
    for second in (0..=120).step_by(10) {
        community.submit(&[Sample { device: 0, time: BEGIN + second, values: [5_000 + second, 0] }]);
    }
    assert_eq!(community.close(), [bill(1_200, Quality::Measured)]);
}

#[test]
fn a_doubtful_bill_takes_the_fallback_unless_both_parties_correct_it_in_time() {
    for (visibility, seconds) in [(Public, 59), (Public, 66), (Private, 59), (Private, 66)] {
        let community = &mut with_reset(visibility);
        assert_eq!(community.close(), [bill(1_200, Quality::Measured), bill(1_100, Quality::Doubtful)]);
        assert_eq!([SUPPLIER, CUSTOMER].map(|party| community.gain(party)), [1_300, -3_300]);
        for (party, meter, amount) in
            [(SUPPLIER, 0, 1_201), (ARBITER, 1, 1_200), (SUPPLIER, 1, 2_101), (CUSTOMER, 1, 99)]
        {
            assert!(!correct(community, party, meter, amount));
        }
        for (party, amount) in [(SUPPLIER, 2_100), (SUPPLIER, 2_100), (CUSTOMER, 100), (SUPPLIER, 1_200)] {
            assert!(correct(community, party, 1, amount));
        }
        (0..seconds).for_each(|_| community.trip.block(1));
        assert_eq!(correct(community, CUSTOMER, 1, 1_200), seconds < 60);
        assert_eq!(community.trip.withdraw_all(), if seconds < 60 { [1_100, 900, 0] } else { [1_000, 1_000, 0] });
        assert!(!correct(community, SUPPLIER, 1, 1_300));
    }
}

#[test]
fn a_meter_that_signs_without_a_clock_is_billed_only_by_absolute_timestamps() {
    let absolute = r#""path": "$.ts", "format": "unix-s""#;
    for format in [absolute, r#""path": "$.ts", "format": "s-ago""#, r#""compute": "now - ts", "format": "unix-s""#] {
        let [public, private] = [Public, Private].map(|visibility| {
            let (mut community, signer) = (Community::new(visibility, 1), Device::new(1));
            let (model, program) = (keccak256(&counter_model().abi_encode()[4..]), MAPPING.replace(absolute, format));
            let define = ISemantics::defineMappingCall {
                model,
                format: ISemantics::Format::Json,
                program: program.into_bytes().into(),
            };
            community.trip.terms.mappingId = community.call(SUPPLIER, SEMANTICS_ADDRESS, &define).unwrap();
            community.pin(0, &signer);
            let mut community = community.funded(short_tariff(FLAT));
            community.run_to(Stage::Grace);
            for second in (0..=120).step_by(10) {
                let time = if format == absolute { BEGIN + second } else { community.trip.now() - BEGIN - second };
                let sample = Sample { device: 0, time, values: [5_000 + second, 0] };
                let message = Message { observedAtMs: 0, ..community.message(&sample) };
                let signature =
                    signer.sign(digest(&DeviceMessage::of(&message, 1, keccak256(&message.payload)), DOMAIN));
                community.submit_signed(&[Message { signature, ..message }]).unwrap();
            }
            community.close()
        });
        assert_eq!(public, private, "{format}");
        assert_eq!(private == [bill(1_200, Quality::Measured)], format == absolute, "{format}");
    }
}

#[test]
fn neither_a_halt_nor_one_proposer_ends_the_time_for_corrections() {
    let delays: [fn(&mut Trip); 2] = [
        |trip| [3_600, 5, 5, 5, 5, 5, 5].into_iter().for_each(|seconds| trip.block(seconds)),
        |trip| (0..50).for_each(|_| trip.block_of(validator(0), 5)),
    ];
    for delay in delays {
        let community = &mut with_reset(Public);
        community.close();
        assert!(correct(community, CUSTOMER, 1, 1_200));
        delay(&mut community.trip);
        community.trip.block_of(validator(1), 1);
        assert!(correct(community, SUPPLIER, 1, 1_200));
        assert_eq!(community.gain(SUPPLIER), 2_400);
    }
}

#[test]
fn a_reset_counts_once_both_parties_declare_it() {
    for (second, expected) in [(SUPPLIER, bill(1_100, Quality::Doubtful)), (CUSTOMER, bill(1_200, Quality::Measured))] {
        let mut community = with_reset(Public);
        let successor = community.meters[1].clone();
        let exchange = Exchange { meter: 1, time: BEGIN + 55, successor, last: vec![5_055, 0], first: vec![0, 0] };
        for party in [SUPPLIER, second] {
            community.escrow(party, &Metered::proposeExchangeCall::from(exchange.clone())).unwrap();
        }
        assert_eq!(community.close()[1], expected);
    }
}

#[test]
fn only_the_key_that_is_pinned_for_the_time_counts() {
    for visibility in [Public, Private] {
        let (mut community, [old, new]) = (Community::new(visibility, 1), [7, 8].map(Device::new));
        community.pin(0, &old);
        let mut community = community.funded(short_tariff([[10, 0], [20, 0], [30, 0]]));
        community.run_to(Stage::Grace);
        let sample = |second, value| Sample { device: 0, time: BEGIN + second, values: [value, 0] };
        let submit = |community: &mut Community, signer, second, value| {
            community.submit_signed(&[community.sign(&sample(second, value), signer)]).unwrap();
        };
        submit(&mut community, &old, 0, 100);
        // Each of the readings at 39 and 40 seconds would move consumption to the second window.
        community.submit(&[sample(40, 100)]);
        community.pin(0, &new);
        submit(&mut community, &new, 39, 100);
        let successor = community.meters[0].clone();
        community.exchange(Exchange { meter: 0, time: BEGIN + 80, successor, last: vec![150, 0], first: vec![3, 0] });
        submit(&mut community, &new, 40, 100);
        submit(&mut community, &new, 120, 10);
        assert_eq!(community.close(), [bill(50 * 10 + 7 * 30, Quality::Estimated)], "{visibility:?}");
    }
}

#[test]
fn holding_back_the_reading_at_the_end_bills_nothing_of_the_next_period() {
    for visibility in [Public, Private] {
        let (mut community, meter) = (Community::new(visibility, 1), Device::new(7));
        community.pin(0, &meter);
        let mut community = community.funded(short_tariff([[10, 0]; 3]));
        community.run_to(Stage::Grace);
        community.trip.block(5);
        // The reading at the end was still 150.
        let samples = [(BEGIN, 100), (END - 5, 150), (END + 5, 164)];
        let messages =
            samples.map(|(time, value)| community.sign(&Sample { device: 0, time, values: [value, 0] }, &meter));
        community.submit_signed(&messages).unwrap();
        assert_eq!(community.close(), [bill(50 * 10, Quality::Estimated)], "{visibility:?}");
    }
}

#[test]
fn a_pinned_successor_of_a_meter_without_a_key_bills_nothing_of_the_next_period() {
    for visibility in [Public, Private] {
        let (mut community, meter) = (Community::new(visibility, 1).funded(short_tariff(FLAT)), Device::new(7));
        community.run_to(Stage::Grace);
        community.trip.block(5);
        let sample = |time, value| Sample { device: 0, time, values: [value, 0] };
        community.submit(&[sample(BEGIN - 5, 90), sample(BEGIN + 5, 100)]);
        community.pin(0, &meter);
        let successor = community.meters[0].clone();
        community.exchange(Exchange { meter: 0, time: BEGIN + 40, successor, last: vec![120, 0], first: vec![3, 0] });
        let messages = [sample(END - 5, 53), sample(END + 5, 67)].map(|it| community.sign(&it, &meter));
        community.submit_signed(&messages).unwrap();
        assert_eq!(community.close(), [bill((5 + 20 + 50) * 10, Quality::Estimated)], "{visibility:?}");
    }
}

#[test]
fn a_meter_key_serves_only_one_meter() {
    let mut community = Community::new(Private, 2);
    let point =
        pervade_attestation::PublicKey::from_raw(pervade_attestation::KeyType::Secp256k1, &Device::new(7).key());
    let key = [point.unwrap().point(), community.trip.terms.mappingId.to_vec()].concat();
    let [first, second] = [0, 1].map(|index| Meter {
        keyType: IThings::KeyType::Secp256k1,
        key: key.clone().into(),
        ..community.meters[index]
    });
    let define = ITotals::defineMetersCall { meters: vec![first.clone(), second.clone()] };
    assert!(community.trip.things(SUPPLIER, &define).is_err());
    community.meters[0] = first.clone();
    let mut community = community.funded(short_tariff([[10, 0]; 3]));
    community.run_to(Stage::Grace);
    for (meter, successor) in [(1, second), (0, first)] {
        let exchange = Exchange { meter, time: BEGIN, successor, last: vec![0; 2], first: vec![0; 2] };
        let propose = Metered::proposeExchangeCall::from(exchange);
        community.escrow(SUPPLIER, &propose).unwrap();
        assert_eq!(community.escrow(CUSTOMER, &propose).is_ok(), meter == 0);
    }
}

#[test]
fn the_undisputed_part_is_paid_before_the_arbiter_decides() {
    let mut community = with_reset(Private);
    community.run_to(Stage::Stating);
    let truth = community.assess(|_| true);
    let mut lie = truth.clone();
    lie.totals[0].amount += 500;
    community.trip.things(SUPPLIER, &lie).unwrap();
    community.trip.things(CUSTOMER, &truth).unwrap();
    assert_eq!(community.trip.withdraw_all(), [DEPOSIT + 1_300, DEPOSIT - 3_800, 0]);
    community.trip.things(ARBITER, &truth).unwrap();
    community.escrow(RELAYER, &Metered::billCall { count: 2 }).unwrap();
    community.end_corrections();
    assert_eq!(community.trip.withdraw_all(), [1_000, 1_500 + FEE, FEE]);
}

#[test]
fn a_party_loses_its_fee_for_a_false_amount_whatever_quality_it_states() {
    for (party, other, excess, fine) in [(SUPPLIER, CUSTOMER, 500, FEE), (CUSTOMER, SUPPLIER, 0, 0)] {
        let mut community = with_reset(Private);
        community.run_to(Stage::Stating);
        let truth = community.assess(|_| true);
        let mut doubt = truth.clone();
        doubt.totals[0].amount += excess;
        doubt.totals[0].quality = ITotals::Quality::Doubtful;
        for (account, statement) in [(party, &doubt), (other, &truth), (ARBITER, &truth)] {
            community.trip.things(account, statement).unwrap();
        }
        assert_eq!(community.trip.withdraw(ARBITER), fine);
    }
}

#[test]
fn the_collateral_returns_if_the_customer_never_funds() {
    let mut community = Community::new(Public, 1);
    community.offer(short_tariff([[-10, -10]; 3]), 0..1);
    community.accept();
    assert_eq!(community.trip.withdraw(SUPPLIER), 0);
    community.run_to(Stage::Final);
    assert!(community.escrow(RELAYER, &Metered::billCall { count: 1 }).is_err());
    assert_eq!(community.gain(SUPPLIER), 0);
}

#[test]
fn no_meter_of_a_private_fleet_is_erased_before_the_totals_are_final() {
    let mut community = with_reset(Private);
    let (stream, day) = (community.trip.terms.thing, pervade_contracts::private::day_of(BEGIN));
    let erase = IPrivateStreams::eraseCall::new((stream, community.meters[1].device, day, day));
    community.trip.things(SUPPLIER, &erase).unwrap();
    let complete = IPrivateStreams::completeErasureCall { stream, erasure: 1 };
    assert!(community.trip.things(SUPPLIER, &complete).unwrap_err().is(&abi::UnderMeasurement { measurement: 1 }));
    community.close();
    community.trip.things(SUPPLIER, &complete).unwrap();
}

#[test]
fn a_total_reveals_no_unlisted_device_that_the_owner_has_not_shared() {
    let evidence = BEGIN - 15..END + 15;
    for (meters, times, is_approved) in [
        (1, 0..0, true),
        (2, 0..0, false),
        (2, evidence.start + 1..evidence.end, false),
        (2, evidence.start..evidence.end - 1, false),
        (2, evidence, true),
    ] {
        let mut community = Community::new(Private, 3);
        community.offer(short_tariff(FLAT), 0..meters);
        let (stream, trip) = (community.trip.terms.thing, &mut community.trip);
        trip.things(SUPPLIER, &share(stream, B256::ZERO, times.clone())).unwrap();
        let approval = trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 });
        assert_eq!(approval.is_ok(), is_approved, "{meters} {times:?}");
        let readers = trip.harness.as_protocol(THINGS_ADDRESS, |frame| things::private::readers(frame, stream));
        assert_eq!(readers.unwrap().iter().any(|reader| reader.device.is_zero()), !times.is_empty());
    }
}

#[test]
fn the_supplier_is_alerted_while_one_public_meter_is_silent() {
    use things::measurements::{Risk, risk};
    let community = &mut Community::new(Public, 3);
    community.offer(short_tariff(FLAT), 0..2);
    community.fund();
    let is_alerted = |community: &mut Community, second, devices: &[usize]| {
        let time = BEGIN + second;
        community.trip.block(time - community.trip.now());
        community.submit(&Vec::from_iter(devices.iter().map(|&device| Sample { device, time, values: [second; 2] })));
        community.trip.harness.as_protocol(THINGS_ADDRESS, |frame| risk(frame, 1, 1)).unwrap() == Risk::Readings
    };
    assert!(!is_alerted(community, 0, &[0, 1]) && !is_alerted(community, 30, &[0]));
    assert!(is_alerted(community, 31, &[0]) && !is_alerted(community, 50, &[0, 1]));
    let successor = community.meters[2].clone();
    community.exchange(Exchange { meter: 1, time: BEGIN + 50, successor, last: vec![50; 2], first: vec![50; 2] });
    assert!(!is_alerted(community, 80, &[0]) && is_alerted(community, 81, &[0, 1]));
    assert!(!is_alerted(community, 120, &[0, 2]) && !is_alerted(community, 200, &[1]));
}

#[test]
fn one_transaction_bills_a_meter_under_the_largest_tariff() {
    let tariff = tariff((0..=768).map(|window| BEGIN + 4 * window).collect(), 15, 10_800, 0, &[[2, -1]; 768]);
    let mut community = Community::new(Public, 1).funded(tariff);
    community.trip.block(4_000);
    let samples: Vec<_> = (0..=3_072).map(|at| Sample { device: 0, time: BEGIN + at, values: [at; 2] }).collect();
    samples.chunks(256).for_each(|batch| community.submit(batch));
    assert_eq!(community.close(), [bill(3_072, Quality::Measured)]);
}

#[test]
fn the_deposit_pays_for_the_largest_ruling() {
    let mut community = Community::new(Private, 250).funded(short_tariff(Default::default()));
    community.run_to(Stage::Ruling);
    let totals = vec![Total { amount: -1, quality: Quality::Doubtful }; 250];
    assert!(community.trip.is_ruling_paid(&ITotals::submitTotalsCall { measurement: 1, totals }));
}
