//! Tests of database ownership, writers and ownership transfer.
use super::*;

fn set_writer(database: B256, table: B256, account: Address, allowed: bool) -> abi::setWriterCall {
    abi::setWriterCall { database, table, account, allowed }
}

fn expect_revert<C: SolCall>(harness: &mut Harness, from: Address, call: &C) -> Failure {
    send(harness, from, call).map(|_| ()).unwrap_err()
}

fn writers(harness: &mut Harness, database: B256, cursor: u64, limit: u64) -> abi::writersReturn {
    let call = abi::writersCall { database, cursor: U256::from(cursor), limit: U256::from(limit) };
    send(harness, BOB, &call).unwrap()
}

#[test]
fn database_opens_once_and_has_one_owner() {
    let (mut harness, database) = opened();
    assert!(expect_revert(&mut harness, ALICE, &abi::openCall { salt: SALT }).is(&abi::AlreadyOpen { database }));
    assert_ne!(send(&mut harness, BOB, &abi::openCall { salt: SALT }).unwrap(), database);
    assert_eq!(send(&mut harness, BOB, &abi::ownerOfCall { database }).unwrap(), ALICE);
    assert!(
        expect_revert(&mut harness, BOB, &put(database, 1, &bytes(3))).is(&IPrecompile::NotAuthorized { caller: BOB })
    );
    let unknown = B256::repeat_byte(9);
    assert_eq!(send(&mut harness, BOB, &abi::ownerOfCall { database: unknown }).unwrap(), Address::ZERO);
    let failure = expect_revert(&mut harness, Address::ZERO, &put(unknown, 1, &bytes(3)));
    assert!(failure.is(&abi::UnknownDatabase { database: unknown }), "the zero address owns nothing");
}

#[test]
fn writer_is_listed_and_limited_to_its_table() {
    let (mut harness, database) = opened();
    let notes = B256::repeat_byte(0x0e);
    send(&mut harness, ALICE, &put(database, 1, &bytes(3))).unwrap();
    let note = abi::putCall { table: notes, ..put(database, 1, &bytes(3)) };
    send(&mut harness, ALICE, &set_writer(database, notes, BOB, true)).unwrap();
    send(&mut harness, BOB, &note).unwrap();
    let remove = abi::removeCall { database, table: TABLE, key: key(1) };
    assert!(
        expect_revert(&mut harness, BOB, &remove).is(&IPrecompile::NotAuthorized { caller: BOB }),
        "a writer cannot remove rows of another table"
    );
    let declare = abi::declareCall { database, table: notes, columns: String::new(), indexes: Vec::new() };
    assert!(expect_revert(&mut harness, BOB, &declare).is(&IPrecompile::NotAuthorized { caller: BOB }));

    let others: Vec<_> = (1..=4).map(Address::repeat_byte).collect();
    for other in &others {
        send(&mut harness, ALICE, &set_writer(database, TABLE, *other, true)).unwrap();
        send(&mut harness, ALICE, &set_writer(database, TABLE, *other, true)).unwrap();
    }
    let first = writers(&mut harness, database, 0, 3);
    assert_eq!((first.accounts, first.next), (vec![BOB, others[0], others[1]], U256::from(3)));
    assert_eq!(first.tables, [notes, TABLE, TABLE]);
    send(&mut harness, ALICE, &set_writer(database, notes, BOB, false)).unwrap();
    send(&mut harness, ALICE, &set_writer(database, notes, BOB, false)).unwrap();
    assert!(expect_revert(&mut harness, BOB, &note).is(&IPrecompile::NotAuthorized { caller: BOB }));
    let left = writers(&mut harness, database, 0, 0);
    assert_eq!((left.accounts.len(), left.next), (4, U256::ZERO));
    for other in others {
        assert!(left.accounts.contains(&other));
        send(&mut harness, ALICE, &set_writer(database, TABLE, other, false)).unwrap();
    }
    assert!(writers(&mut harness, database, 0, 0).accounts.is_empty());
}

#[test]
fn writers_are_stored_as_a_solidity_array() {
    let (mut harness, database) = opened();
    for account in [Address::repeat_byte(1), BOB] {
        send(&mut harness, ALICE, &set_writer(database, TABLE, account, true)).unwrap();
    }
    let head = U256::from_be_bytes(keccak256((database, U256::ZERO).abi_encode()).0);
    let list = keccak256((U256::ZERO, head + U256::from(2)).abi_encode());
    let second = U256::from_be_bytes(keccak256(list).0) + U256::from(2);
    let stored = harness.as_protocol(DATABASE, |frame| frame.load(DATABASE, second)).unwrap();
    assert_eq!(B256::from(stored), BOB.into_word());
}

#[test]
fn zero_address_cannot_accept_a_database_that_is_not_offered() {
    let (mut harness, database) = opened();
    let failure = expect_revert(&mut harness, Address::ZERO, &abi::acceptCall { database });
    assert!(failure.is(&IPrecompile::NotAuthorized { caller: Address::ZERO }));
}

#[test]
fn ownership_transfer_needs_offer_and_accept_and_clears_writers() {
    let (mut harness, database) = opened();
    let auditor = Address::repeat_byte(0xad);
    send(&mut harness, ALICE, &set_writer(database, TABLE, auditor, true)).unwrap();
    let accept = abi::acceptCall { database };
    let offer = |to| abi::offerCall { database, to };
    assert!(expect_revert(&mut harness, BOB, &accept).is(&IPrecompile::NotAuthorized { caller: BOB }));
    assert!(expect_revert(&mut harness, BOB, &offer(BOB)).is(&IPrecompile::NotAuthorized { caller: BOB }));
    send(&mut harness, ALICE, &offer(BOB)).unwrap();
    send(&mut harness, ALICE, &put(database, 1, &bytes(3))).unwrap();
    send(&mut harness, ALICE, &offer(Address::ZERO)).unwrap();
    assert!(
        expect_revert(&mut harness, BOB, &accept).is(&IPrecompile::NotAuthorized { caller: BOB }),
        "the offer was withdrawn"
    );
    send(&mut harness, ALICE, &offer(BOB)).unwrap();
    send(&mut harness, BOB, &accept).unwrap();
    for former in [ALICE, auditor] {
        let failure = expect_revert(&mut harness, former, &put(database, 1, &bytes(3)));
        assert!(failure.is(&IPrecompile::NotAuthorized { caller: former }));
    }
    assert!(writers(&mut harness, database, 0, 0).accounts.is_empty());
    assert!(
        expect_revert(&mut harness, BOB, &accept).is(&IPrecompile::NotAuthorized { caller: BOB }),
        "an offer can be accepted only once"
    );
    // Transfer the database back.
    send(&mut harness, BOB, &offer(ALICE)).unwrap();
    send(&mut harness, ALICE, &accept).unwrap();
    send(&mut harness, ALICE, &put(database, 1, &bytes(4))).unwrap();
}
