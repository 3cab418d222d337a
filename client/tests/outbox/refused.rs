//! Messages that the chain refuses for now, calls that it refuses for good, and transactions with too little gas.
use crate::{Disk, Ledger, call, deliver, message, payer, put};
use alloy_primitives::U256;
use pervade_client::{
    Call,
    contracts::{IThings, limits::TRANSACTION_GAS_MAX},
    outbox::{FIRST_PAUSE_S, INPUT_BYTES_MAX, Outbox, OutboxError, Outcome, REFUSALS_MAX},
};

fn outbox(messages: u64) -> Outbox {
    let outbox = Outbox::on(Disk::cut_after(u64::MAX).plug()).unwrap();
    for number in 1..=messages {
        put(&outbox, number).unwrap();
    }
    outbox
}

#[tokio::test]
async fn a_message_of_an_unregistered_thing_or_from_the_future_waits_and_holds_up_nothing() {
    for code in [1, 3] {
        let (mut outbox, mut ledger) = (outbox(3), Ledger { refuses: [(2, code)].into(), ..Ledger::default() });
        assert_eq!(deliver(&mut outbox, &mut ledger).await.unwrap().len(), 2);
        assert_eq!((&ledger.arrived[..], outbox.len().unwrap()), (&[1, 3][..], 1));
        // A minute later the chain still refuses it; then it takes it, two minutes after that.
        ledger.now += FIRST_PAUSE_S;
        assert!(deliver(&mut outbox, &mut ledger).await.unwrap().is_empty());
        ledger.refuses.clear();
        ledger.now += 2 * FIRST_PAUSE_S - 1;
        assert!(deliver(&mut outbox, &mut ledger).await.unwrap().is_empty());
        ledger.now += 1;
        let delivered = deliver(&mut outbox, &mut ledger).await.unwrap();
        assert_eq!((delivered[0].id, delivered[0].outcome), (1, Outcome::Succeeded));
        assert!(outbox.is_empty().unwrap());
    }
}

#[tokio::test]
async fn a_message_that_is_refused_for_more_than_a_day_is_given_up() {
    let (mut outbox, mut ledger) = (outbox(1), Ledger { refuses: [(1, 1)].into(), ..Ledger::default() });
    let begun = ledger.now;
    let delivered = loop {
        let delivered = deliver(&mut outbox, &mut ledger).await.unwrap();
        if !delivered.is_empty() {
            break delivered;
        }
        ledger.now += FIRST_PAUSE_S;
    };
    assert_eq!(delivered[0].outcome, Outcome::Refused(1));
    assert!((24..36).contains(&((ledger.now - begun) / 3_600)), "{} s", ledger.now - begun);
    assert_eq!(ledger.submitted.len(), usize::from(REFUSALS_MAX) + 1);
}

#[tokio::test]
async fn a_clock_that_was_set_back_holds_up_nothing() {
    let (mut outbox, mut ledger) = (outbox(1), Ledger { refuses: [(1, 3)].into(), ..Ledger::default() });
    deliver(&mut outbox, &mut ledger).await.unwrap();
    ledger.refuses.clear();
    ledger.now = 0;
    assert_eq!(deliver(&mut outbox, &mut ledger).await.unwrap().len(), 1);
}

#[tokio::test]
async fn messages_that_ran_out_of_gas_go_again_with_all_that_there_is() {
    for messages in [1, 5] {
        let (mut outbox, mut ledger) = (outbox(messages), Ledger { gas_needed: 2_000_000, ..Ledger::default() });
        deliver(&mut outbox, &mut ledger).await.unwrap();
        assert_eq!(ledger.arrived, (1..=messages).collect::<Vec<_>>());
    }
    let (mut outbox, mut ledger) = (outbox(2), Ledger { gas_needed: TRANSACTION_GAS_MAX + 1, ..Ledger::default() });
    let delivered = deliver(&mut outbox, &mut ledger).await.unwrap();
    assert!(delivered.iter().all(|one| one.outcome == Outcome::Reverted));
}

#[test]
fn a_call_that_no_chain_takes_is_not_kept() {
    let put =
        |bytes: usize, gas_limit| outbox(0).put_call(&Call { input: vec![1; bytes].into(), gas_limit, ..call(1) });
    assert!(put(INPUT_BYTES_MAX, 0).is_ok() && put(2, 21_080).is_ok());
    assert!(matches!(put(INPUT_BYTES_MAX + 1, 0), Err(OutboxError::TooLong)));
    assert!(matches!(put(2, 21_079), Err(OutboxError::TooLittleGas { least: 21_080 })));
}

#[tokio::test]
async fn a_call_that_is_refused_for_good_holds_up_nothing() {
    let (mut outbox, mut ledger) = (outbox(0), Ledger { drops: true, ..Ledger::default() });
    outbox.put_call(&Call { gas_limit: TRANSACTION_GAS_MAX + 1, ..call(1) }).unwrap();
    outbox.put_call(&call(2)).unwrap();
    let outcomes: Vec<_> = deliver(&mut outbox, &mut ledger).await.unwrap().iter().map(|one| one.outcome).collect();
    assert_eq!((outcomes, ledger.arrived), (vec![Outcome::Cancelled, Outcome::Succeeded], vec![2]));
}

#[tokio::test]
async fn a_call_that_is_given_up_is_cancelled_unless_it_comes_into_a_block_first() {
    for (wei, outcome) in [(1, Outcome::Cancelled), (0, Outcome::Succeeded)] {
        let (mut outbox, mut ledger) = (outbox(0), Ledger::default());
        outbox.put_call(&call(1).with_value(U256::from(wei))).unwrap();
        assert!(!outbox.give_up(&mut ledger, &payer()).await.unwrap(), "it is not on its way");
        assert_eq!(outbox.deliver(&mut ledger, &payer()).await.is_ok(), wei == 0);
        assert_eq!(outbox.give_up(&mut ledger, &payer()).await.is_ok(), wei == 1, "the other one is in the pool");
        ledger.make_block();
        assert_eq!(deliver(&mut outbox, &mut ledger).await.unwrap()[0].outcome, outcome);
    }
}

#[tokio::test]
async fn a_batch_is_no_larger_than_nodes_take_when_its_messages_are_padded() {
    let (mut outbox, mut ledger) = (outbox(0), Ledger::default());
    for number in 1..=100 {
        let (payload, signature) = (vec![1; 897].into(), vec![1; 65].into());
        outbox.put_message(&IThings::Message { payload, signature, ..message(number) }).unwrap();
    }
    assert_eq!(deliver(&mut outbox, &mut ledger).await.unwrap().len(), 100);
}
