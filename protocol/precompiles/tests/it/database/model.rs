//! Model-based tests that compare random programs with a reference model.
use super::{
    program::{Action, CallOpcode, Contracts, Model, ModelRun, Script, ScriptEnd, Step, address_of, may_write},
    *,
};
use pervade_chainspec::PervadeConfig;
use pervade_storage::StateChanges;
use proptest::{prelude::*, test_runner::TestRunner};
use std::collections::BTreeMap;

/// The maximum call depth of a program.
const DEPTH_MAX: usize = 4;
/// The maximum number of contracts in a program.
const CONTRACTS_MAX: usize = 12;
/// The maximum number of frames that consume all their gas. Each leaves its caller only 1/64, and the model does not
/// track gas.
const BURNS_MAX: usize = 3;
/// The gas limit of a program. After [`BURNS_MAX`] failed frames, 2^32 gas remains, which is enough for any program.
const GAS: u64 = 1 << 50;

/// Three random bytes from which one step of a program is derived.
type Choice = (u8, u8, u8);

/// Builds a program from random choices.
fn program(choices: &[Choice]) -> Script {
    let mut open = vec![(Script::default(), CallOpcode::Call)];
    let mut contracts = 1;
    let mut burns = 0;
    for &(kind, a, b) in choices {
        match kind {
            0..=1 if open.len() < DEPTH_MAX && contracts < CONTRACTS_MAX => {
                let opcode =
                    [CallOpcode::Call, CallOpcode::Call, CallOpcode::Delegate, CallOpcode::Static][usize::from(a % 4)];
                open.push((Script::default(), opcode));
                contracts += 1;
            }
            2..=3 if open.len() > 1 => {
                let mut end =
                    [ScriptEnd::Stop, ScriptEnd::Revert, ScriptEnd::SelfDestruct, ScriptEnd::Fail][usize::from(a % 4)];
                // In a static frame, SELFDESTRUCT also consumes all gas.
                if matches!(end, ScriptEnd::SelfDestruct | ScriptEnd::Fail) {
                    burns += 1;
                    if burns > BURNS_MAX {
                        end = ScriptEnd::Revert;
                    }
                }
                close(&mut open, end);
            }
            _ => {
                let step = Step::Database { action: action(kind, a, b), opcode: opcode(b), gas: gas(a, b) };
                open.last_mut().unwrap().0.steps.push(step);
            }
        }
    }
    while open.len() > 1 {
        close(&mut open, ScriptEnd::Stop);
    }
    open.pop().unwrap().0
}

fn close(open: &mut Vec<(Script, CallOpcode)>, end: ScriptEnd) {
    let (mut script, opcode) = open.pop().unwrap();
    script.end = end;
    open.last_mut().unwrap().0.steps.push(Step::Enter { script, opcode });
}

fn action(kind: u8, a: u8, b: u8) -> Action {
    let n = u64::from(a % 5);
    let length = usize::from(b) % 40;
    // The times either collide or fall on different levels of the time index.
    let time_ms = u64::from(a % 3) << (b % 4 * 15);
    match kind % 8 {
        0 | 1 => Action::Put(n, length),
        2 => Action::PutTwo(n, u64::from(b % 5)),
        3 => Action::Remove(n),
        4 | 5 => Action::Append(time_ms, length),
        6 if b.is_multiple_of(3) => Action::Correct(time_ms, u64::from(b % 2), length),
        6 if b % 3 == 1 => Action::Drop(time_ms, u64::from(b % 2)),
        6 => Action::Trim(time_ms + 1, u64::from(b % 4)),
        _ => Action::Get(n),
    }
}

fn opcode(b: u8) -> CallOpcode {
    match b {
        0..10 => CallOpcode::CallCode,
        10..20 => CallOpcode::Delegate,
        20..30 => CallOpcode::Static,
        _ => CallOpcode::Call,
    }
}

fn gas(a: u8, b: u8) -> Option<u32> {
    (a >= 200).then(|| u32::from(a - 199) * 3_000 + u32::from(b) * 11)
}

/// Runs a program, and returns the resulting chain and the success of each call.
fn run(script: &Script) -> (Harness, BTreeMap<u16, bool>) {
    let database = database_of(ALICE);
    let mut contracts = Contracts::default();
    let main = contracts.add(script, database, false);
    let code: Vec<_> = contracts.code.iter().map(|(address, code)| (*address, code.as_slice())).collect();
    let mut harness = Harness::with_code(PervadeConfig::new(Vec::new(), 30_000_000), &[ALICE, BOB], &code);
    send(&mut harness, ALICE, &abi::openCall { salt: SALT }).unwrap();
    for contract in (0..code.len()).map(address_of).filter(|contract| may_write(*contract)) {
        let give = abi::setWriterCall { database, table: TABLE, account: contract, allowed: true };
        send(&mut harness, ALICE, &give).unwrap();
    }
    // Insert one row and one entry, so that there is something to remove.
    send(&mut harness, ALICE, &put(database, 0, &bytes(35))).unwrap();
    let append = abi::appendCall { database, series: TABLE, timeMs: 1, value: bytes(35) };
    send(&mut harness, ALICE, &append).unwrap();
    harness.gas_limit = GAS;
    let _ = harness.transact(ALICE, main, U256::ZERO, Bytes::new());
    let own = harness.logs.iter().filter(|log| log.address != DATABASE);
    let succeeded =
        own.map(|log| (U256::from_be_bytes(log.data.topics()[0].0).to(), log.data.data.last() == Some(&1))).collect();
    (harness, succeeded)
}

fn check(choices: &[Choice]) {
    let script = program(choices);
    let (mut harness, succeeded) = run(&script);
    let initial = Model { rows: vec![(0, bytes(35))], entries: vec![(1, bytes(35))] };
    let model = ModelRun::new(&succeeded).script(&script, &initial, None, false);
    let database = database_of(ALICE);

    let again: StateChanges = run(&script).0.changes();
    assert_eq!(harness.changes(), again, "a replay produces the same state");

    let keys = scan_all(&mut harness, database, 3);
    assert_eq!(keys, model.rows.iter().map(|(n, _)| key(*n)).collect::<Vec<_>>());
    let read = abi::getManyCall { database, table: TABLE, keys };
    let values = send(&mut harness, BOB, &read).unwrap();
    assert_eq!(values, model.rows.iter().map(|(_, value)| value.clone()).collect::<Vec<_>>());
    let count = send(&mut harness, BOB, &abi::countCall { database, table: TABLE }).unwrap();
    assert_eq!(count, U256::from(model.rows.len()));
    assert_eq!(range_all(&mut harness, database, (0, u64::MAX), 3), model.entries);
}

fn choices() -> impl Strategy<Value = Vec<Choice>> {
    prop::collection::vec((0u8..12, any::<u8>(), any::<u8>()), 1..24)
}

fn check_many(cases: u32) {
    let mut runner = TestRunner::new(ProptestConfig { cases, ..ProptestConfig::default() });
    let checked = runner.run(&choices(), |choices| {
        check(&choices);
        Ok(())
    });
    if let Err(error) = checked {
        panic!("{error}");
    }
}

#[test]
fn programs_match_model() {
    check_many(400);
}

#[test]
fn slow_hundred_thousand_programs_match_model() {
    check_many(100_000);
}
