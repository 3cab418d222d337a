//! Endorsements and disclosures.
use super::*;
use pervade_contracts::limits::TRANSACTION_GAS_MAX;
use pervade_precompiles::things::is_trigger_raised;

/// Returns whether each firing is `Triggered`, its second after [`EPOCH`], and whether it is late.
fn changes(firings: &[Firing]) -> Vec<(bool, u64, bool)> {
    assert!(firings.iter().all(|firing| (firing.thing, firing.subject, firing.value) == (TRUCK, TRUCK, I256::ZERO)));
    let change = |firing: &Firing| (firing.kind == FiringKind::Triggered, firing.timeMs / 1_000 - EPOCH, firing.late);
    firings.iter().map(change).collect()
}

#[test]
fn a_mark_needs_both_parties() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::threshold);
    assert_eq!(fleet.endorse(OTHER, id, &[mark(5, true), mark(5, true)]), []);
    assert_eq!(fleet.endorse(OWNER, id, &[mark(6, true), mark(5, false)]), []);
    let call = abi::endorseCall { triggerId: id, marks: vec![mark(5, true)] };
    fleet.assert_reverts(RIVAL_ACCOUNT, &call, &NotAuthorized { caller: RIVAL_ACCOUNT });
    fleet.assert_reverts(RELAYER, &call, &abi::MemberRequired { account: RELAYER });
    fleet.query(|frame, _| pervade_precompiles::governance::record_creation(frame, OWNER, OTHER_CONTRACT));
    fleet.assert_reverts(OTHER_CONTRACT, &call, &abi::MemberRequired { account: OTHER_CONTRACT });
    assert_eq!(changes(&fleet.endorse(OWNER, id, &[mark(5, true)])), [(true, 5, false)]);
    assert!(fleet.query(|frame, _| is_trigger_raised(frame, id, TRUCK, TRUCK)));
    assert_eq!(fleet.endorse(OWNER, id, &[mark(5, true)]), []);

    let own = fleet.open_with(fleet.threshold(), Terms { counterparty: CARRIER, ..TERMS });
    assert_eq!(changes(&fleet.endorse(OWNER, own, &[mark(7, true)])), [(true, 7, false)]);
}

#[test]
fn rejects_endorsements_that_do_not_fit_the_trigger() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::threshold);
    let marks = |id, marks| abi::endorseCall { triggerId: id, marks };
    let at = |time_ms| marks(id, vec![Mark { timeMs: time_ms, beyond: true }]);
    for call in [at(ms(0) - 1), at(EXPIRY * 1_000)] {
        fleet.assert_reverts(OWNER, &call, &invalid(FactFault::OutsidePeriod));
    }
    for call in [at(ms(0)), at(EXPIRY * 1_000 - 1)] {
        fleet.send(OWNER, &call);
    }
    let most = Rules::LATEST.limits.private_items_max;
    fleet.assert_reverts(OWNER, &marks(id, vec![mark(1, true); most + 1]), &exceeded(Limit::BatchItems, most));
}

#[test]
fn one_transaction_can_establish_the_most_marks_however_far_apart() {
    let mut fleet = Fleet::new();
    let terms = Terms { counterparty: CARRIER, expiry: (1 << 37) - 1, ..TERMS };
    let (id, most) = (fleet.open_with(fleet.threshold(), terms), Rules::LATEST.limits.private_items_max as u64);
    let marks: Vec<_> = (0..most).rev().map(|number| mark(number * 2_000_000_000, number % 2 == 0)).collect();
    fleet.harness.gas_limit = TRANSACTION_GAS_MAX;
    assert_eq!(fleet.endorse(OWNER, id, &marks).len() as u64, most / 2);
    assert_eq!(fleet.state(id).changes, most);
}

#[test]
fn a_geofence_reports_an_earlier_visit_as_late() {
    let mut fleet = Fleet::new();
    let area = vec![position(50.0, 8.0)];
    let circle = Trigger { kind: TriggerKind::Geofence, property: B256::ZERO, radiusMeters: 500, ..fleet.threshold() };
    let id = fleet.open_with(Trigger { area, ..circle }, TERMS);
    let at = |(second, latitude): (u64, u32)| {
        let payload = format!(r#"{{"t":[],"p":[["{TRUCK}",{latitude},8,{}]]}}"#, ms(second));
        (TRUCK, PrivateMessage { payload: payload.into_bytes().into(), ..fleet.readings(TRUCK, &[]) })
    };
    let messages = [(30, 51), (40, 50), (20, 50), (60, 50), (50, 51), (70, 51)].map(at).to_vec();
    let batch = fleet.commit(messages);
    let firings = [0, 1, 2, 3, 4, 5].map(|index| changes(&fleet.disclose(id, vec![batch.disclosure(TRUCK, index)])));
    let expected: [&[_]; 6] = [
        &[],
        &[(true, 40, false)],
        &[(true, 20, true), (false, 30, true)],
        &[],
        &[(false, 50, true), (true, 60, true)],
        &[(false, 70, false)],
    ];
    assert_eq!(firings, expected);
}

#[test]
fn only_a_committed_message_of_the_device_proves_a_breach() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::threshold);
    let (batch, cold) = (fleet.commit_readings(&[(1, 4), (2, 9)]), fleet.commit_readings(&[(3, 4)]));
    let without_truck = fleet.commit_readings(&[]);
    let (valid, forged) = (|| batch.disclosure(TRUCK, 1), fleet.readings(TRUCK, &[(1, 20)]));
    let forged_leaf = private::leaf(Batch::salt(1), (&forged).into());
    for disclosure in [
        Disclosure { message: forged.clone(), ..valid() },
        Disclosure { message: forged, leaves: vec![valid().leaves[0], forged_leaf], ..valid() },
        Disclosure { message: PrivateMessage { timeMs: 1, ..valid().message }, ..valid() },
        Disclosure { salt: B256::ZERO, ..valid() },
        Disclosure { proof: valid().proof[..1].to_vec(), ..valid() },
        Disclosure { batch: cold.header.number, ..valid() },
        Disclosure { batch: without_truck.header.number, proof: without_truck.proof(TRUCK), ..valid() },
        Disclosure { proof: vec![Bytes::new(); private::PROOF_NODES_MAX], ..valid() },
        batch.disclosure(VAN, 0),
    ] {
        let call = abi::discloseCall { triggerId: id, disclosures: vec![disclosure] };
        fleet.assert_reverts(OTHER, &call, &invalid(FactFault::NotCommitted));
    }
    assert_eq!(fleet.disclose(id, vec![batch.disclosure(TRUCK, 0)]), []);
    assert_eq!(changes(&fleet.disclose(id, vec![valid()])), [(true, 2, false)]);
    assert_eq!(fleet.disclose(id, vec![valid()]), []);
}

#[test]
fn counts_only_the_mapping_subject_batches_and_times_of_the_trigger() {
    let mut fleet = Fleet::new();
    let id = fleet.open_with(Trigger { startTime: EPOCH + 10, endTime: EPOCH + 20, ..fleet.threshold() }, TERMS);
    let warm = fleet.readings(TRUCK, &[(15, 9)]);
    let early = fleet.commit(vec![(TRUCK, PrivateMessage { timeMs: ms(10) - 1, ..warm.clone() })]);
    let unmapped = fleet.commit(vec![(TRUCK, PrivateMessage { mappingId: B256::ZERO, ..warm })]);
    for (batch, fault) in [(&early, FactFault::OutsidePeriod), (&unmapped, FactFault::WrongMapping)] {
        let call = abi::discloseCall { triggerId: id, disclosures: vec![batch.disclosure(TRUCK, 0)] };
        fleet.assert_reverts(OTHER, &call, &invalid(fault));
    }
    let messages = [fleet.readings(VAN, &[(15, 9)]), fleet.readings(TRUCK, &[(9, 9), (20, 9)])];
    let ignored = fleet.commit(messages.map(|message| (TRUCK, message)).to_vec());
    assert_eq!(fleet.disclose(id, vec![ignored.disclosure(TRUCK, 0), ignored.disclosure(TRUCK, 1)]), []);
    let judge = fleet.judge(id, &[early, unmapped, ignored.clone()]);
    assert_eq!(fleet.unproven(&judge), []);
    let of_cargo = fleet.open_with(Trigger { subject: VAN, ..fleet.threshold() }, TERMS);
    let firings = fleet.disclose(of_cargo, vec![ignored.disclosure(TRUCK, 0)]);
    assert_eq!((firings[0].thing, firings[0].subject), (TRUCK, VAN));
}

#[test]
fn a_disclosure_can_select_one_reading_of_a_large_message() {
    let mut fleet = Fleet::new();
    let id = fleet.open(Fleet::threshold);
    let batch = fleet.commit(vec![(TRUCK, fleet.readings(TRUCK, &[(1, 9), (2, 0), (3, 9)]))]);
    let selected = Disclosure { readingTimeMs: ms(3), ..batch.disclosure(TRUCK, 0) };
    assert_eq!(changes(&fleet.disclose(id, vec![selected])), [(true, 3, false)]);
    assert_eq!(fleet.state(id).changes, 1);
}

#[test]
fn limits_the_size_of_disclosures() {
    let mut fleet = Fleet::new();
    let (id, most) = (fleet.open(Fleet::threshold), Rules::LATEST.limits.private_items_max);
    let call = |disclosures| abi::discloseCall { triggerId: id, disclosures };
    let full = fleet.commit_readings(&[(1, 9); private::DEVICE_MESSAGES_MAX]).disclosure(TRUCK, 0);
    let overfull = fleet.commit_readings(&[(1, 9); private::DEVICE_MESSAGES_MAX + 1]).disclosure(TRUCK, 0);
    fleet.assert_reverts(OTHER, &call(vec![overfull]), &exceeded(Limit::ProofItems, private::DEVICE_MESSAGES_MAX));
    let deep = Disclosure { proof: vec![Bytes::new(); private::PROOF_NODES_MAX + 1], ..full.clone() };
    fleet.assert_reverts(OTHER, &call(vec![deep]), &exceeded(Limit::ProofItems, private::PROOF_NODES_MAX));
    fleet.assert_reverts(OTHER, &call(vec![full.clone(); most + 1]), &exceeded(Limit::BatchItems, most));
    assert_eq!(fleet.disclose(id, vec![full; most]).len(), 1);
}

#[test]
fn one_reading_proves_the_first_breach_of_a_threshold() {
    let mut fleet = Fleet::new();
    let (id, batch) = (fleet.open(Fleet::threshold), fleet.commit_readings(&[(1, 4), (2, 9), (3, 12), (4, 4)]));
    let judge = fleet.judge(id, &[batch]);
    let source = Some(queries::Source { batch: 1, index: 1, time_ms: ms(2) });
    assert_eq!(fleet.unproven(&judge), [queries::Unproven { mark: mark(2, true), source }]);
}

#[test]
fn a_trigger_is_raised_for_its_device_and_subject_while_the_last_mark_is_beyond() {
    let mut fleet = Fleet::new();
    let id = fleet.open_with(fleet.threshold(), Terms { counterparty: CARRIER, ..TERMS });
    for (second, beyond) in [(1, true), (2, false), (3, true)] {
        fleet.endorse(OWNER, id, &[mark(second, beyond)]);
        let raised = [(TRUCK, TRUCK), (TRUCK, VAN), (VAN, TRUCK)]
            .map(|(tag, subject)| fleet.query(|frame, _| is_trigger_raised(frame, id, tag, subject)));
        assert_eq!(raised, [beyond, false, false]);
    }
    for (seconds, is_raised) in [(EXPIRY - START - 1, true), (1, false)] {
        fleet.harness.start_block(seconds);
        assert_eq!(fleet.query(|frame, _| is_trigger_raised(frame, id, TRUCK, TRUCK)), is_raised);
    }
}

#[test]
fn a_trigger_without_a_model_or_an_end_counts_the_messages_before_its_expiry() {
    let (mut fleet, expiry) = (Fleet::new(), START + 2);
    let config = Trigger { kind: TriggerKind::Published, model: B256::ZERO, property: B256::ZERO, ..fleet.threshold() };
    let id = fleet.open_with(config, Terms { expiry, ..TERMS });
    let at = |time_ms| (TRUCK, PrivateMessage { timeMs: time_ms, ..fleet.readings(TRUCK, &[(1, 9)]) });
    let messages = vec![at(expiry * 1_000 - 1), at(expiry * 1_000)];
    let batch = fleet.commit(messages);
    assert_eq!([0, 1].map(|index| fleet.disclose(id, vec![batch.disclosure(TRUCK, index)]).len()), [1, 0]);
}

#[test]
fn counts_only_the_property_of_the_trigger() {
    let mut fleet = Fleet::new();
    let batch = fleet.commit_readings(&[(1, 9)]);
    for (property, firings) in [(TEMPERATURE, 1), (POSITION, 0)] {
        let config = Trigger { kind: TriggerKind::Published, property: keccak256(property), ..fleet.threshold() };
        let id = fleet.open_with(config, TERMS);
        assert_eq!(fleet.disclose(id, vec![batch.disclosure(TRUCK, 0)]).len(), firings, "{property}");
    }
}

#[test]
fn a_false_disclosure_pays_for_each_word_that_is_hashed() {
    let mut fleet = Fleet::new();
    let (id, valid) = (fleet.open(Fleet::threshold), fleet.commit_readings(&[(1, 9)]).disclosure(TRUCK, 0));
    let additions: [fn(&mut Disclosure); 4] = [
        |it| it.signer.key = B256::ZERO.to_vec().into(),
        |it| it.message.payload = B256::ZERO.to_vec().into(),
        |it| it.message.signature = B256::ZERO.to_vec().into(),
        |it| it.leaves.push(B256::ZERO),
    ];
    let [unhashed, hashed @ ..] = additions.map(|add_word| {
        let mut forged =
            Disclosure { message: PrivateMessage { payload: Bytes::new(), ..valid.message.clone() }, ..valid.clone() };
        add_word(&mut forged);
        // The valid disclosure lifts the gas above the floor of EIP-7623.
        let call = abi::discloseCall { triggerId: id, disclosures: vec![valid.clone(), forged] };
        fleet.assert_reverts(OTHER, &call, &invalid(FactFault::NotCommitted));
        fleet.harness.gas_used - call.abi_encode().iter().map(|byte| if *byte == 0 { 4 } else { 16 }).sum::<u64>()
    });
    assert_eq!(hashed, [unhashed + Rules::LATEST.gas.keccak_word; 3]);
}
