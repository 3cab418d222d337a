//! Tests of what the state of a block reports to the EVM and to storage.
use super::*;
use crate::{
    environment::Environment,
    evm::build,
    precompiles::{PrecompileSet, Precompiles},
    test_utils::{Harness, MemoryState},
};
use alloy_primitives::{TxKind, hex};
use pervade_chainspec::{
    PervadeConfig,
    params::{GAS_LIMIT_DEFAULT, THINGS_ADDRESS},
};
use revm::{
    ExecuteEvm,
    context::{BlockEnv, CfgEnv, TxEnv, result::ExecutionResult},
    primitives::hardfork::SpecId,
};

const SENDER: Address = Address::repeat_byte(0xaa);
const CONTRACT: Address = Address::repeat_byte(0xcc);
const OTHER: Address = Address::repeat_byte(0xdd);

/// Runs the calls from [`SENDER`] in order and returns their state changes.
fn run(spec: SpecId, state: MemoryState, calls: &[TxEnv]) -> StateChanges {
    let cfg = CfgEnv::new_with_spec(spec);
    let precompiles = Precompiles::new(spec, PrecompileSet::default());
    let mut evm = build(
        BlockState::new(state),
        Environment { cfg, block: BlockEnv::default(), net_gas_metering: false, genesis_hash: Default::default() },
        precompiles,
        (),
    );
    for (nonce, call) in (0u64..).zip(calls) {
        let call = TxEnv { caller: SENDER, nonce, gas_limit: 1_000_000, chain_id: Some(1), ..call.clone() };
        let output = evm.transact(call).unwrap();
        assert!(matches!(output.result, ExecutionResult::Success { .. }), "{:?}", output.result);
        evm.ctx.journaled_state.database.commit(output.state);
    }
    evm.ctx.journaled_state.database.changes()
}

fn call(to: Address, wei: u64, data: &'static [u8]) -> TxEnv {
    TxEnv { kind: TxKind::Call(to), value: U256::from(wei), data: data.into(), ..TxEnv::default() }
}

fn sender() -> MemoryState {
    MemoryState::default().with(SENDER, 0, 1_000, &[])
}

#[test]
fn changes_contain_only_differences_from_parent() {
    // The code is SSTORE(0, CALLDATALOAD(0)). Set the slot to 5, then back to its original 7.
    let state = sender().with(CONTRACT, 1, 0, &hex!("5f355f55")).with_slot(CONTRACT, 0, 7);
    let five = &[&[0; 31][..], &[5]].concat().leak()[..];
    let seven = &[&[0; 31][..], &[7]].concat().leak()[..];
    let changes = run(SpecId::OSAKA, state, &[call(CONTRACT, 0, five), call(CONTRACT, 0, seven)]);
    assert_eq!(changes.accounts.keys().collect::<Vec<_>>(), [&SENDER]);
    assert_eq!(changes.accounts[&SENDER].after.unwrap().nonce, 2);

    let state = sender().with(CONTRACT, 1, 0, &hex!("5f355f55")).with_slot(CONTRACT, 0, 7);
    let changes = run(SpecId::OSAKA, state, &[call(CONTRACT, 0, five)]);
    let change = &changes.accounts[&CONTRACT];
    assert_eq!((change.wiped, &change.storage), (false, &BTreeMap::from([(U256::ZERO, U256::from(5))])));
}

#[test]
fn removes_touched_empty_accounts_only_from_spurious_dragon() {
    let state = || sender().with(OTHER, 0, 0, &[]);
    let changes = run(SpecId::SPURIOUS_DRAGON, state(), &[call(OTHER, 0, &[])]);
    assert_eq!(changes.accounts[&OTHER].after, None);
    let changes = run(SpecId::HOMESTEAD, state(), &[call(OTHER, 0, &[])]);
    assert!(!changes.accounts.contains_key(&OTHER), "an existing empty account is unchanged");
    let changes = run(SpecId::HOMESTEAD, sender(), &[call(OTHER, 0, &[])]);
    assert_eq!(
        changes.accounts[&OTHER].after.unwrap().balance,
        U256::ZERO,
        "a zero-value transfer creates the account"
    );
    let changes = run(SpecId::SPURIOUS_DRAGON, sender(), &[call(OTHER, 0, &[])]);
    assert!(!changes.accounts.contains_key(&OTHER));
}

#[test]
fn selfdestruct_wipes_storage_even_if_account_is_recreated() {
    // SELFDESTRUCT to the caller, then transfer to the destroyed address.
    let state = sender().with(CONTRACT, 1, 9, &hex!("33ff")).with_slot(CONTRACT, 0, 7);
    let changes = run(SpecId::LONDON, state, &[call(CONTRACT, 0, &[]), call(CONTRACT, 3, &[])]);
    let change = &changes.accounts[&CONTRACT];
    let after = change.after.unwrap();
    assert_eq!((after.nonce, after.balance, after.code_hash), (0, U256::from(3), KECCAK256_EMPTY));
    assert!(change.wiped && change.storage.is_empty());
}

#[test]
fn created_code_is_reported_once_and_callable_in_same_block() {
    // Init code that deploys 5f5fa0 (an empty LOG0).
    let create = TxEnv { kind: TxKind::Create, data: hex!("625f5fa05f526003601df3").into(), ..TxEnv::default() };
    let created = SENDER.create(0);
    let changes = run(SpecId::OSAKA, sender(), &[create, call(created, 0, &[])]);
    let code_hash = changes.accounts[&created].after.unwrap().code_hash;
    assert_eq!(changes.code.keys().collect::<Vec<_>>(), [&code_hash]);
    assert_eq!(changes.code[&code_hash][..], hex!("5f5fa0"));
}

#[test]
fn rejects_creation_at_account_with_storage() {
    let target = SENDER.create(0);
    let state = sender().with(target, 0, 1, &[]).with_slot(target, 0, 7);
    let cfg = CfgEnv::new_with_spec(SpecId::OSAKA);
    let precompiles = Precompiles::new(SpecId::OSAKA, PrecompileSet::default());
    let mut evm = build(
        BlockState::new(state),
        Environment { cfg, block: BlockEnv::default(), net_gas_metering: false, genesis_hash: Default::default() },
        precompiles,
        (),
    );
    let create = TxEnv { caller: SENDER, kind: TxKind::Create, gas_limit: 100_000, ..TxEnv::default() };
    let output = evm.transact(TxEnv { chain_id: Some(1), ..create }).unwrap();
    assert!(output.result.is_halt(), "EIP-7610: {:?}", output.result);
}

#[test]
fn marks_only_accounts_whose_storage_alone_prevents_a_creation() {
    let with_storage =
        |nonce, code: &[u8]| BlockState::new(sender().with(OTHER, nonce, 1, code).with_slot(OTHER, 0, 7));
    let mut cleared = with_storage(0, &[]);
    cleared.set_slots(OTHER, &BTreeMap::new(), true).unwrap();
    for (mut state, code_hash) in [
        (with_storage(0, &[]), B256::ZERO),
        (with_storage(1, &[]), KECCAK256_EMPTY),
        (with_storage(0, b"3"), keccak256(b"3")),
        (cleared, KECCAK256_EMPTY),
        (BlockState::new(sender().with(OTHER, 0, 1, &[])), KECCAK256_EMPTY),
    ] {
        assert_eq!(state.basic(OTHER).unwrap().unwrap().code_hash, code_hash);
    }
}

#[test]
fn storage_does_not_affect_extcodehash() {
    // SSTORE(0, EXTCODEHASH(OTHER)).
    let probe = [&hex!("73")[..], OTHER.as_slice(), &hex!("3f5f55")].concat();
    for (wei, code, hash) in [(0, "", B256::ZERO), (1, "", KECCAK256_EMPTY), (0, "3", keccak256("3"))] {
        let state = sender().with(CONTRACT, 1, 0, &probe).with_slot(CONTRACT, 0, 7);
        let state = state.with(OTHER, 0, wei, code.as_bytes()).with_slot(OTHER, 0, 7);
        let changes = run(SpecId::OSAKA, state, &[call(CONTRACT, 0, &[])]);
        assert_eq!(B256::from(changes.accounts[&CONTRACT].storage[&U256::ZERO]), hash);
    }
}

#[test]
fn reports_new_code_at_a_funded_address_but_no_old_or_empty_code() {
    let create = TxEnv { kind: TxKind::Create, data: hex!("625f5fa05f526003601df3").into(), ..TxEnv::default() };
    let state = sender().with(SENDER.create(0), 0, 1, &[]).with(CONTRACT, 1, 0, &hex!("33"));
    let changes = run(SpecId::OSAKA, state, &[create, call(CONTRACT, 1, &[]), call(OTHER, 1, &[])]);
    assert_eq!(changes.code.keys().collect::<Vec<_>>(), [&keccak256(hex!("5f5fa0"))]);
}

#[test]
fn clearing_storage_is_a_change_by_itself() {
    let mut state = BlockState::new(sender().with_slot(SENDER, 0, 7));
    state.set_slots(SENDER, &BTreeMap::new(), true).unwrap();
    assert!(state.changes().accounts[&SENDER].wiped);
}

#[test]
fn protocol_step_keeps_a_blob_only_in_the_slot_of_a_precompile() {
    for (address, is_kept) in [(THINGS_ADDRESS, true), (CONTRACT, false)] {
        let mut state = BlockState::new(sender().with(address, 1, 0, &[]));
        let hash = state.keep_content(Bytes::from_static(b"blob"));
        state.set_slot(address, U256::ZERO, U256::from_be_bytes(hash.0)).unwrap();
        assert_eq!(state.changes().content.contains_key(&hash), is_kept);
    }
}

#[test]
fn contract_cannot_keep_a_blob_by_storing_its_hash() {
    let chain = PervadeConfig::new(Vec::new(), GAS_LIMIT_DEFAULT);
    let mut harness = Harness::with_code(chain, &[SENDER], &[(CONTRACT, &hex!("5f355f55")[..])]);
    let hash = harness.evm.ctx.journaled_state.database.keep_content(Bytes::from_static(b"blob"));
    harness.transact(SENDER, CONTRACT, U256::ZERO, hash.into()).unwrap();
    let changes = harness.changes();
    assert_eq!(B256::from(changes.accounts[&CONTRACT].storage[&U256::ZERO]), hash);
    assert!(changes.content.is_empty());
}

#[test]
fn hash_of_a_simulated_block_is_available() {
    let mut state = BlockState::new(sender());
    let hash = B256::repeat_byte(7);
    state.set_block_hash(5, hash);
    assert_eq!([5, 6].map(|number| state.block_hash(number).unwrap()), [hash, B256::ZERO]);
}

#[test]
fn changes_of_a_precompile_with_more_slots_than_are_cached_equal_a_model() {
    const SLOTS: u64 = 2 * PRECOMPILE_READS_MAX as u64;
    let parent_value = |slot: u64| slot % 3;
    let mut parent = MemoryState::default().with(THINGS_ADDRESS, 1, 0, &[]);
    for slot in 0..SLOTS {
        parent = parent.with_slot(THINGS_ADDRESS, slot, parent_value(slot));
    }
    let mut state = BlockState::new(parent);
    let mut model: Vec<u64> = (0..SLOTS).map(parent_value).collect();

    // Each transaction reads one slot, and half of them write it. With three values, many restore the parent's.
    let mut random = B256::with_last_byte(117);
    for _ in 0..4 * SLOTS {
        random = keccak256(random);
        let index = usize::from(u16::from_be_bytes([random[0], random[1]])) % model.len();
        let slot = U256::from(index);
        let before = state.storage(THINGS_ADDRESS, slot).unwrap();
        assert_eq!(before, U256::from(model[index]));
        if random[2] < 128 {
            model[index] = u64::from(random[3] % 3);
        }
        let mut account = Account::from(state.basic(THINGS_ADDRESS).unwrap().unwrap());
        account.mark_touch();
        let stored = account.storage.entry(slot).or_default();
        stored.original_value = before;
        stored.present_value = U256::from(model[index]);
        state.commit(AddressMap::from_iter([(THINGS_ADDRESS, account)]));
    }

    let changed = (0..SLOTS).zip(model).filter(|&(slot, value)| value != parent_value(slot));
    let expected: BTreeMap<U256, U256> = changed.map(|(slot, value)| (U256::from(slot), U256::from(value))).collect();
    assert_eq!(state.changes().accounts[&THINGS_ADDRESS].storage, expected);
}
