//! Tests of `DatabaseClient.sol`: handover between versions, and use behind a proxy.
use super::*;
use alloy_primitives::TxKind;
use alloy_sol_types::sol;
use pervade_evm_ext::test_utils::CHAIN_ID;
use revm::{DatabaseCommit, ExecuteEvm, context::TxEnv, context::result::ExecutionResult};

sol! {
    interface IMyContract {
        error NotUpgrader(address caller);
        error InvalidSuccessor(address next);
        function database() external view returns (bytes32);
        function isActive() external view returns (bool);
        function successor() external view returns (address);
        function handOver(address next) external;
        function register(bytes32 sensor, string calldata location) external;
        function record(bytes32 sensor, uint64 timeMs, int64 value) external;
        function latest(bytes32 sensor) external view returns (uint64 timeMs, int64 value);
        function sensors(uint256 cursor, uint256 limit) external view returns (bytes32[] memory keys, uint256 next);
        function setAlarm(bytes32 sensor, int64 above) external;
        function initialize() external;
        event Alarm(bytes32 indexed sensor, uint64 timeMs, int64 value);
    }
}
use IMyContract as contract;

const FIRST: &str = include_str!("../../../../../tests/contracts/MyContractDB.hex");
const SECOND: &str = include_str!("../../../../../tests/contracts/MyContractDBV2.hex");

/// Deploys a contract from Alice's account.
pub(super) fn create(harness: &mut Harness, code: &str, arguments: &[u8]) -> Address {
    try_create(harness, code, arguments).unwrap()
}

fn try_create(harness: &mut Harness, code: &str, arguments: &[u8]) -> Result<Address, Failure> {
    let code = hex::decode(code.trim()).unwrap();
    let transaction = TxEnv {
        caller: ALICE,
        kind: TxKind::Create,
        data: [&code, arguments].concat().into(),
        gas_limit: 10_000_000,
        chain_id: Some(CHAIN_ID),
        ..TxEnv::default()
    };
    let output = harness.evm.transact(transaction).unwrap();
    harness.evm.ctx.journaled_state.database.commit(output.state);
    match output.result {
        ExecutionResult::Success { output, .. } => Ok(*output.address().unwrap()),
        ExecutionResult::Revert { output, .. } => Err(Failure::Revert(output)),
        other => panic!("{other:?}"),
    }
}

fn call(harness: &mut Harness, from: Address, to: Address, call: impl SolCall) -> Result<Bytes, Failure> {
    harness.transact(from, to, U256::ZERO, call.abi_encode().into())
}

fn record(sensor: B256, at: u64, value: i64) -> contract::recordCall {
    contract::recordCall { sensor, timeMs: at, value }
}

/// Deploys the first version and records a reading. Returns the chain, contract, database and sensor.
fn first_version() -> (Harness, Address, B256, B256) {
    let mut harness = Harness::new(Vec::new(), &[ALICE, BOB]);
    let first = create(&mut harness, FIRST, &[0; 32]);
    let sensor = key(7);
    call(&mut harness, BOB, first, contract::registerCall { sensor, location: "cold room".into() }).unwrap();
    call(&mut harness, BOB, first, record(sensor, 1_000, -40)).unwrap();
    let database = harness.send(BOB, first, U256::ZERO, &contract::databaseCall {}).unwrap();
    (harness, first, database, sensor)
}

#[test]
fn handover_keeps_data_and_revokes_old_version() {
    let (mut harness, first, database, sensor) = first_version();
    let second = create(&mut harness, SECOND, &database[..]);
    let too_early = call(&mut harness, BOB, second, record(sensor, 2_000, 1)).unwrap_err();
    assert!(
        too_early.is(&IPrecompile::NotAuthorized { caller: second }),
        "the new version cannot write before the handover"
    );
    let hand_over = contract::handOverCall { next: second };
    let unauthorized = call(&mut harness, BOB, first, hand_over.clone()).unwrap_err();
    assert!(unauthorized.is(&contract::NotUpgrader { caller: BOB }));
    call(&mut harness, ALICE, first, hand_over.clone()).unwrap();
    let again = call(&mut harness, ALICE, first, hand_over).unwrap_err();
    assert!(again.is(&IPrecompile::NotAuthorized { caller: first }));

    let revoked = call(&mut harness, BOB, first, record(sensor, 3_000, 1)).unwrap_err();
    assert!(revoked.is(&IPrecompile::NotAuthorized { caller: first }));
    assert!(!harness.send(BOB, first, U256::ZERO, &contract::isActiveCall {}).unwrap());
    let latest = harness.send(BOB, second, U256::ZERO, &contract::latestCall { sensor }).unwrap();
    assert_eq!((latest.timeMs, latest.value), (1_000, -40), "the data of the first version is preserved");
    call(&mut harness, BOB, second, contract::setAlarmCall { sensor, above: 5 }).unwrap();
    call(&mut harness, BOB, second, record(sensor, 4_000, 6)).unwrap();
    let alarm = harness.logs.last().unwrap();
    assert_eq!((alarm.address, alarm.data.topics()[1]), (second, sensor));
    let first_read = harness.send(BOB, first, U256::ZERO, &contract::latestCall { sensor }).unwrap();
    assert_eq!((first_read.timeMs, first_read.value), (4_000, 6), "the old version can still read");
    let page = contract::sensorsCall { cursor: U256::ZERO, limit: U256::from(9) };
    assert_eq!(harness.send(BOB, second, U256::ZERO, &page).unwrap().keys, [sensor]);
}

#[test]
fn repeated_handovers_keep_data_and_reject_invalid_successors() {
    let (mut harness, first, database, sensor) = first_version();
    let made_for_another = create(&mut harness, FIRST, &[0; 32]);
    let mut versions = vec![first];
    for year in 0..10 {
        let active = *versions.last().unwrap();
        // Invalid successors: an account without code, an unrelated contract, a version for another database, and
        // itself.
        for wrong in [BOB, DATABASE, made_for_another, active, Address::ZERO] {
            let failure = call(&mut harness, ALICE, active, contract::handOverCall { next: wrong }).unwrap_err();
            assert!(failure.is(&contract::InvalidSuccessor { next: wrong }), "{wrong}");
            call(&mut harness, BOB, active, record(sensor, 2_000 + year, 1)).unwrap();
        }
        // One handover goes back to the first version.
        let next = if year == 4 { first } else { create(&mut harness, SECOND, &database[..]) };
        call(&mut harness, ALICE, active, contract::handOverCall { next }).unwrap();
        versions.push(next);
        for version in &versions {
            let successor = harness.send(BOB, *version, U256::ZERO, &contract::successorCall {}).unwrap();
            assert_eq!(successor, if *version == next { Address::ZERO } else { next });
        }
    }
    let last = *versions.last().unwrap();
    call(&mut harness, BOB, last, record(sensor, 9_000, 77)).unwrap();
    let latest = harness.send(BOB, first, U256::ZERO, &contract::latestCall { sensor }).unwrap();
    assert_eq!((latest.timeMs, latest.value), (9_000, 77));
    assert_eq!(pages(&mut harness, database, 0, u64::MAX, 50, false), [], "an unrelated series is empty");
}

#[test]
fn deployment_rejects_unknown_database() {
    let mut harness = Harness::new(Vec::new(), &[ALICE]);
    let mistyped = key(0xbad);
    let failure = try_create(&mut harness, SECOND, &mistyped[..]).unwrap_err();
    assert!(failure.is(&abi::UnknownDatabase { database: mistyped }));
}

#[test]
fn each_proxy_has_its_own_database() {
    let mut harness = Harness::new(Vec::new(), &[ALICE, BOB]);
    let implementation = create(&mut harness, include_str!("../../../../../tests/contracts/Parcels.hex"), &[]);
    let database_for =
        |harness: &mut Harness, contract| harness.send(BOB, contract, U256::ZERO, &contract::databaseCall {}).unwrap();
    let mut databases = vec![database_for(&mut harness, implementation)];
    for _ in 0..2 {
        // A minimal proxy (EIP-1167).
        let code = format!(
            "3d602d80600a3d3981f3363d3d373d3d3d363d73{}5af43d82803e903d91602b57fd5bf3",
            hex::encode(implementation)
        );
        let proxy = create(&mut harness, &code, &[]);
        call(&mut harness, ALICE, proxy, contract::initializeCall {}).unwrap();
        let database = database_for(&mut harness, proxy);
        assert_eq!(send(&mut harness, BOB, &abi::ownerOfCall { database }).unwrap(), proxy);
        assert!(harness.send(BOB, proxy, U256::ZERO, &contract::isActiveCall {}).unwrap());
        assert!(!databases.contains(&database));
        databases.push(database);
    }
}
