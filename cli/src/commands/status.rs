//! `pervade status`: shows the status of a running node, its validators and the open proposals.
use super::governance;
use crate::remote::Remote;
use alloy_primitives::U64;
use clap::Args;
use pervade_node::{NodeError, config::Period};
use serde_json::{Value, json};
use std::{
    fmt::Write,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// The polling interval of `--wait`.
const POLL_PERIOD: Duration = Duration::from_millis(200);

/// Arguments of `pervade status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// JSON-RPC URL of the node
    #[arg(long, env = "PERVADE_RPC", value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: String,
    /// Print the status as JSON
    #[arg(long)]
    pub json: bool,
    /// First wait up to this long until the node responds, is synced and, if it is a validator, is signing
    #[arg(long, value_name = "TIME")]
    pub wait: Option<Period>,
}

/// Runs `pervade status`.
///
/// # Errors
/// Returns an error if the node does not respond or is not ready in time.
pub fn run(args: &StatusArgs) -> Result<(), NodeError> {
    let node = Remote::new(&args.rpc);
    let status: Value = super::block_on(async {
        if let Some(time) = args.wait {
            wait(&node, time.0).await?;
        }
        let mut status: Value = node.call("pervade_nodeStatus", json!([])).await?;
        // Ignore errors, because the chain may have no governance and the node may not serve `eth`.
        let proposals = governance::pending(&node).await.unwrap_or_default();
        let proposal = |(number, summary): &(_, String)| json!({ "number": number, "summary": summary });
        status["proposals"] = proposals.iter().map(proposal).collect();
        Ok::<_, NodeError>(status)
    })??;
    if args.json {
        println!("{status:#}");
    } else {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
        print!("{}", describe(&status, now));
    }
    Ok(())
}

async fn wait(node: &Remote, time_max: Duration) -> Result<(), NodeError> {
    let started = Instant::now();
    loop {
        let status: Result<Value, _> = node.call("pervade_nodeStatus", json!([])).await;
        let error = match status.map(|status| not_ready_reason(&status)) {
            Ok(None) => return Ok(()),
            Ok(Some(reason)) => node.error(format!("not ready after {time_max:?}: {reason}; see `pervade status`")),
            Err(error) => error,
        };
        if started.elapsed() >= time_max {
            return Err(error);
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
}

/// Returns the reason why the node is not ready, if any.
fn not_ready_reason(status: &Value) -> Option<&'static str> {
    let cluster = &status["cluster"];
    let is_only_validator = status["validators"] == 1 && cluster["role"] == "validator";
    let conditions = [
        (status["snapshot"].is_object(), "it is downloading a snapshot"),
        (cluster["peers"] == json!([]) && !is_only_validator, "it has no peers"),
        (quantity(&status["lag"]) > 0, "it is behind its peers"),
        (cluster["stall"].is_object(), "consensus is stalled"),
        (cluster["notSigningReason"].is_string() || cluster["signer"] == "disconnected", "it is not signing"),
    ];
    conditions.into_iter().find_map(|(holds, reason)| holds.then_some(reason))
}

/// Parses a hex quantity, defaulting to 0.
fn quantity(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse::<U64>().ok()).map_or(0, |number| number.to())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("?")
}

/// Formats the status for display. `now` is in Unix seconds.
fn describe(status: &Value, now: u64) -> String {
    if status["snapshot"].is_object() {
        return describe_snapshot_sync(status);
    }
    let age = now.saturating_sub(quantity(&status["timestamp"]));
    let mut lines = vec![
        ("node", text(&status["clientVersion"]).to_owned()),
        ("chain", format!("{}, genesis {}", quantity(&status["chainId"]), text(&status["genesisHash"]))),
        ("head", format!("block {} ({}), {age} s old", quantity(&status["number"]), text(&status["hash"]))),
        ("lag", format!("{} blocks behind the best peer", quantity(&status["lag"]))),
    ];
    let cluster = &status["cluster"];
    let peers = cluster["peers"].as_array().map(Vec::as_slice).unwrap_or_default();
    if cluster.is_object() {
        let role = match cluster["validator"].as_str() {
            Some(account) => format!("validator {account}, {} blocks missed", cluster["missedBlocks"]),
            None => text(&cluster["role"]).to_owned(),
        };
        let consensus = format!("height {}, round {}, {}", cluster["height"], cluster["round"], text(&cluster["step"]));
        lines.extend([("role", role), ("consensus", consensus)]);
        match cluster["signer"].as_str() {
            Some("disconnected") => {
                lines.push(("signer", "disconnected: this validator cannot vote until it reconnects".to_owned()))
            }
            Some(state) => lines.push(("signer", state.to_owned())),
            None => {}
        }
        if let Some(reason) = cluster["notSigningReason"].as_str() {
            lines.push(("signing", format!("paused: {reason}")));
        }
        let stall = &cluster["stall"];
        if stall.is_object() {
            let missing = stall["missing"].as_array().map(Vec::as_slice).unwrap_or_default();
            let missing: Vec<&str> = missing.iter().map(text).collect();
            let (active, power) = (&stall["onlinePower"], &stall["power"]);
            let waited = &stall["waitedSeconds"];
            lines.push((
                "stalled",
                format!("for {waited} s; power {active} of {power} is active, missing: {}", missing.join(", ")),
            ));
            lines.push(("next", text(&stall["advice"]).to_owned()));
        }
        if let Some(skew) = cluster["clockSkewMs"].as_i64() {
            lines.push(("clock", format!("{skew} ms off from the last proposer with excessive skew")));
        }
        lines.push(("peer id", text(&cluster["peerId"]).to_owned()));
    } else {
        lines.push(("network", "none".to_owned()));
    }
    let mut out = String::new();
    // Writing to a string cannot fail.
    for (name, value) in lines {
        let _ = writeln!(out, "{name:<11}{value}");
    }
    let members = status["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    let power: u64 = members.iter().filter_map(|member| member["power"].as_u64()).sum();
    let _ = writeln!(out, "validators {}, total power {power}; a quorum is more than two thirds", status["validators"]);
    for member in members {
        let _ = writeln!(out, "  {}", describe_member(member, cluster));
    }
    let proposals = status["proposals"].as_array().map(Vec::as_slice).unwrap_or_default();
    if !proposals.is_empty() {
        let _ =
            writeln!(out, "proposals  {} open; run `pervade governance show NUMBER` to see the votes", proposals.len());
    }
    for proposal in proposals {
        let _ = writeln!(out, "  {}  {}", quantity(&proposal["number"]), text(&proposal["summary"]));
    }
    if !peers.is_empty() {
        let _ = writeln!(out, "peers      {}", peers.len());
    }
    for peer in peers {
        let ping = peer["pingMs"].as_u64().map(|ms| format!(", {ms} ms")).unwrap_or_default();
        let _ = writeln!(out, "  {}  block {}{ping}", text(&peer["peerId"]), peer["head"]);
    }
    out
}

/// Formats the status of a node that is still downloading a snapshot.
fn describe_snapshot_sync(status: &Value) -> String {
    let (chain_id, genesis) = (quantity(&status["chainId"]), text(&status["genesisHash"]));
    let number = |field: &str| status["snapshot"][field].as_u64().unwrap_or_default();
    let (done, pieces, peers) = (number("done"), number("pieces"), number("peers"));
    let progress = match number("number") {
        0 => "waiting for a peer that offers one".to_owned(),
        block => format!("state after block {block}: {done} of {pieces} pieces, from {peers} peers"),
    };
    let client = text(&status["clientVersion"]);
    format!("node       {client}\nchain      {chain_id}, genesis {genesis}\nsnapshot   {progress}\n")
}

/// Formats a validator as one line, with its signatures and missed proposals.
fn describe_member(member: &Value, cluster: &Value) -> String {
    let number = |field: &str| member[field].as_u64().unwrap_or_default();
    let (signed, last, missed) = (number("signedBlocks"), number("lastBlocks"), number("missedSlots"));
    let is_inactive =
        cluster["stall"]["missing"].as_array().is_some_and(|missing| missing.contains(&member["address"]));
    let mut notes = vec![format!("power {}", member["power"])];
    match (signed, last) {
        _ if is_inactive => notes.push("MISSING: not active in this height".to_owned()),
        (_, 0) => {}
        (0, _) if missed > 0 => notes.push(format!("MISSING: signed none of the last {last} blocks")),
        _ => notes.push(format!("signed {signed} of the last {last} blocks")),
    }
    if missed > 0 {
        notes.push(format!("missed {missed} proposals"));
    }
    if member["account"] == cluster["validator"] {
        notes.push("this node".to_owned());
    }
    format!("{}  {}", text(&member["account"]), notes.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_validator_status() {
        let status = json!({
            "clientVersion": "pervade/v1", "chainId": "0x539", "genesisHash": "0xaa", "number": "0x10", "hash": "0xbb",
            "timestamp": "0x64", "highest": "0x12", "lag": "0x2", "validators": 4,
            "members": [
                {"account": "0xcc", "address": "0x1c", "power": 1, "signedBlocks": 30, "lastBlocks": 32, "missedSlots": 0},
                {"account": "0xdd", "address": "0x1d", "power": 2, "signedBlocks": 0, "lastBlocks": 32, "missedSlots": 5},
                {"account": "0xee", "address": "0x1a", "power": 1, "signedBlocks": 9, "lastBlocks": 32, "missedSlots": 0},
                {"account": "0xff", "address": "0x1f", "power": 1, "signedBlocks": 0, "lastBlocks": 32, "missedSlots": 0},
            ],
            "proposals": [{"number": "0x3", "summary": "gasLimit becomes 60,000,000 gas"}],
            "cluster": {
                "role": "validator", "validator": "0xcc", "missedBlocks": 3, "height": 17, "round": 1, "step": "prevote",
                "peerId": "12D3", "clockSkewMs": -700, "signer": "disconnected",
                "stall": {"waitedSeconds": 40, "onlinePower": 2, "power": 4, "missing": ["0x1a", "0x1b"], "advice": "start them"},
                "peers": [{"peerId": "12D4", "head": 18, "pingMs": 5}]
            }
        });
        let text = describe(&status, 107);
        for line in [
            "chain      1337, genesis 0xaa",
            "head       block 16 (0xbb), 7 s old",
            "lag        2 blocks behind the best peer",
            "role       validator 0xcc, 3 blocks missed",
            "consensus  height 17, round 1, prevote",
            "signer     disconnected: this validator cannot vote until it reconnects",
            "stalled    for 40 s; power 2 of 4 is active, missing: 0x1a, 0x1b",
            "next       start them",
            "  0xff  power 1, signed 0 of the last 32 blocks",
            "validators 4, total power 5; a quorum is more than two thirds",
            "  0xcc  power 1, signed 30 of the last 32 blocks, this node",
            "  0xdd  power 2, MISSING: signed none of the last 32 blocks, missed 5 proposals",
            "  0xee  power 1, MISSING: not active in this height",
            "  3  gasLimit becomes 60,000,000 gas",
            "peers      1",
            "  12D4  block 18, 5 ms",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing from\n{text}");
        }
    }

    #[test]
    fn formats_snapshot_progress() {
        let status = |number, pieces| {
            let snapshot = json!({ "number": number, "pieces": pieces, "done": 3, "peers": 2 });
            describe(&json!({ "chainId": "0x539", "genesisHash": "0xaa", "snapshot": snapshot }), 0)
        };
        assert!(status(256, 7).contains("snapshot   state after block 256: 3 of 7 pieces, from 2 peers\n"));
        assert!(status(0, 0).contains("waiting for a peer"));
    }

    #[test]
    fn node_is_ready_when_connected_synced_and_signing() {
        let reason_for = |validators, lag, cluster| {
            not_ready_reason(&json!({ "validators": validators, "lag": lag, "cluster": cluster }))
        };
        assert_eq!(reason_for(4, "0x0", json!({ "peers": [{}] })), None);
        assert_eq!(reason_for(1, "0x0", json!({ "peers": [], "role": "validator" })), None);
        assert_eq!(reason_for(1, "0x0", json!({ "peers": [], "role": "follower" })), Some("it has no peers"));
        assert_eq!(reason_for(4, "0x1", json!({ "peers": [{}] })), Some("it is behind its peers"));
        assert_eq!(reason_for(4, "0x0", json!({ "peers": [{}], "stall": {} })), Some("consensus is stalled"));
        assert_eq!(
            reason_for(4, "0x0", json!({ "peers": [{}], "notSigningReason": "a new record" })),
            Some("it is not signing")
        );
    }

    #[test]
    fn formats_node_without_network() {
        assert!(describe(&json!({ "number": "0x0" }), 0).contains("network    none"));
    }
}
