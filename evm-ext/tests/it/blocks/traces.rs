//! Tests of block tracing, including system transactions and precompile calls.
use crate::blocks::{network::Network, system::with_scheduled_call};
use alloy_rpc_types_trace::geth::{GethDebugTracingOptions, GethTrace};
use pervade_chainspec::params::{SYSTEM_ACCOUNT, THINGS_ADDRESS};
use pervade_evm_ext::{TraceEnvironment, TraceError, flat_traces, trace_transactions};
use pervade_storage::ExecutedBlock;
use serde_json::{Value, json};
use std::time::Duration;

fn traces(network: &Network, number: u64, options: Value) -> Result<Vec<Value>, TraceError> {
    let options: GethDebugTracingOptions = serde_json::from_value(options).unwrap();
    let block = network.storage.block(number).unwrap().unwrap();
    let mut found = Vec::new();
    let view = &network.storage.view_at(number - 1).unwrap();
    let environment = TraceEnvironment { spec: &network.spec, view, merged: true, time_max: Duration::from_secs(60) };
    trace_transactions(&environment, &block, 0..block.senders.len(), options, |_, trace: GethTrace| {
        found.push(serde_json::to_value(trace).unwrap());
        Ok(())
    })?;
    Ok(found)
}

/// Creates a network with a block of user transactions, followed by a block with a trigger action.
fn network() -> (Network, ExecutedBlock) {
    let (network, _) = with_scheduled_call("00");
    let (proposal, _) = network.propose_after(5, []);
    crate::blocks::system::commit(&network, &proposal.executed);
    (network, proposal.executed)
}

#[test]
fn traced_gas_matches_receipts() {
    let (network, last) = network();
    for number in 1..=last.block.number() {
        let receipts = network.storage.receipts(number).unwrap().unwrap();
        let calls = traces(&network, number, json!({"tracer": "callTracer"})).unwrap();
        let steps = traces(&network, number, json!({})).unwrap();
        let mut before = 0;
        for ((receipt, call), steps) in receipts.iter().zip(calls).zip(steps) {
            let used = receipt.cumulative_gas_used - before;
            before = receipt.cumulative_gas_used;
            assert_eq!(call["gasUsed"], json!(format!("{used:#x}")), "block {number}: {call}");
            assert_eq!(steps["gas"], json!(used), "block {number}");
        }
    }
}

#[test]
fn system_transaction_trace_includes_called_contract() {
    let (network, last) = network();
    let index = last.block.senders.len() - 1;
    assert_eq!(last.block.senders[index], SYSTEM_ACCOUNT);
    let call = traces(&network, last.block.number(), json!({"tracer": "callTracer"})).unwrap().remove(index);
    assert_eq!((&call["from"], &call["to"]), (&json!(SYSTEM_ACCOUNT), &json!(THINGS_ADDRESS)));
    let inner = &call["calls"][0];
    assert_eq!((&inner["from"], &inner["type"]), (&json!(THINGS_ADDRESS), &json!("CALL")));
    let steps = traces(&network, last.block.number(), json!({})).unwrap().remove(index);
    assert_eq!(steps["structLogs"][0]["depth"], json!(2), "the contract's instructions run inside the precompile");
    let several =
        json!({"tracer": "muxTracer", "tracerConfig": {"callTracer": {}, "prestateTracer": {"diffMode": true}}});
    let both = traces(&network, last.block.number(), several).unwrap().remove(index);
    assert_eq!(both["callTracer"], call);
    assert!(both["prestateTracer"]["post"].is_object(), "{both}");
}

#[test]
fn precompile_tracer_decodes_calls() {
    let (network, last) = network();
    let all = (1..=last.block.number())
        .flat_map(|number| traces(&network, number, json!({"tracer": "precompileTracer"})).unwrap())
        .flat_map(|calls| calls.as_array().cloned().unwrap())
        .collect::<Vec<_>>();
    let created = all.iter().find(|call| call["function"] == "createTrigger").expect("a trigger was created");
    assert_eq!(
        (&created["precompile"], &created["arguments"]["trigger"]["interval"]),
        (&json!("Things"), &json!("10"))
    );
    let events: Vec<_> = created["logs"].as_array().unwrap().iter().map(|log| &log["event"]).collect();
    assert_eq!(events, ["Funded", "TriggerCreated"]);
    assert_eq!(created["result"]["triggerId"], created["logs"][1]["arguments"]["triggerId"]);
    assert!(!created["storage"].as_array().unwrap().is_empty());
    let fired = all.iter().find(|call| call["from"] == json!(SYSTEM_ACCOUNT)).expect("the trigger fired");
    assert_eq!(fired["logs"].as_array().unwrap().last().unwrap()["event"], json!("Triggered"));
}

#[test]
fn flat_traces_include_precompile_calls() {
    let (network, last) = network();
    let number = last.block.number();
    let view = &network.storage.view_at(number - 1).unwrap();
    let environment = TraceEnvironment { spec: &network.spec, view, merged: true, time_max: Duration::from_secs(60) };
    let mut positions = Vec::new();
    flat_traces(&environment, &last.block, 0..last.block.senders.len(), |_, calls| {
        positions.extend(calls.into_iter().map(|call| (call.transaction_position, call.trace.trace_address)));
        Ok(())
    })
    .unwrap();
    assert_eq!(positions, [(Some(0), vec![]), (Some(0), vec![0])]);
}

#[test]
fn unknown_tracer_error_lists_supported_tracers() {
    let (network, _) = network();
    let unknown = traces(&network, 1, json!({"tracer": "{step: function() {}}"})).unwrap_err().to_string();
    assert!(unknown.contains("supported tracers are callTracer"), "{unknown}");
}
