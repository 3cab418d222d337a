//! Whether the validators that a change leaves can still decide.
use super::change::Change;
use crate::{NodeError, remote::Remote};
use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::json;
use std::time::{Duration, Instant};

/// In so few blocks a validator may be missing though it is there: a certificate closes with more than two thirds.
const BLOCKS_MIN: u64 = 8;
/// Longest wait for a sign of life: six empty blocks, as they come by default.
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

/// A validator, and how many of the last blocks it signed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Member {
    account: Address,
    power: u64,
    signed_blocks: u64,
    last_blocks: u64,
    #[serde(default)]
    last_seen_block: u64,
}

impl Member {
    /// It has taken part in this block or a later one, or nothing is known of anybody.
    fn is_seen_since(&self, block: u64) -> bool {
        self.last_blocks == 0 || self.last_seen_block >= block
    }

    fn is_long_gone(&self) -> bool {
        self.signed_blocks == 0 && self.last_seen_block == 0 && self.last_blocks >= BLOCKS_MIN
    }
}

#[derive(Deserialize)]
struct Status {
    #[serde(default)]
    members: Vec<Member>,
}

/// Refuses a change after which those who sign now would have two thirds of the power or less. A signature of some blocks ago does not
/// show that: whoever is needed and is not in the newest block is waited for.
///
/// # Errors
/// Who is missing, and what to do.
pub(super) async fn ensure_decides(node: &Remote, change: &Change) -> Result<(), NodeError> {
    if !matches!(change, Change::Validator { .. }) {
        return Ok(());
    }
    let (begun, mut head) = (Instant::now(), None);
    loop {
        let Status { members } = node.call("pervade_nodeStatus", json!([])).await?;
        let is_first = head.is_none();
        let head = *head.get_or_insert(members.iter().map(|member| member.last_seen_block).max().unwrap_or_default());
        let Some(reason) = objection(&members, change, |member| member.is_seen_since(head)) else { return Ok(()) };
        let settled = objection(&members, change, |member| !member.is_long_gone());
        if let Some(reason) = settled.or((begun.elapsed() > WAIT_MAX).then_some(reason)) {
            return Err(NodeError::Setting { setting: "force", reason });
        }
        if is_first {
            eprintln!("waiting until the validators that are needed after this change have signed a block");
        }
        tokio::time::sleep(POLL).await;
    }
}

fn objection(members: &[Member], change: &Change, is_there: impl Fn(&Member) -> bool) -> Option<String> {
    let Change::Validator { account, power, .. } = change else { return None };
    let others = || members.iter().filter(|member| member.account != *account);
    // A new key has shown that it is there when it counts.
    let has_come = members.iter().find(|member| member.account == *account).is_none_or(&is_there);
    let all = others().map(|member| member.power).fold(*power, u64::saturating_add);
    let there = others().filter(|member| is_there(member)).map(|member| member.power);
    let there = there.fold(if has_come { *power } else { 0 }, u64::saturating_add);
    // The chain itself refuses to remove the last one.
    if all == 0 || u128::from(there) * 3 > u128::from(all) * 2 {
        return None;
    }
    let gone = members.iter().filter(|member| !is_there(member) && (member.account != *account || *power > 0));
    let gone: Vec<_> = gone.map(|member| member.account.to_string()).collect();
    Some(format!(
        "no block could be decided after this change: power {there} of {all} would be there, and more than two thirds are needed. \
         {} signed none of the last blocks: bring it back or remove it first. With --force the change is made all the same",
        gone.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Bytes;

    fn member(number: u8, signed_blocks: u64) -> Member {
        let last_seen_block = signed_blocks;
        Member { account: Address::repeat_byte(number), power: 1, signed_blocks, last_blocks: 32, last_seen_block }
    }

    fn objection(members: &[Member], change: &Change) -> Option<String> {
        super::objection(members, change, |member| !member.is_long_gone())
    }

    #[test]
    fn who_signed_until_a_moment_ago_is_waited_for() {
        let members = [member(1, 32), member(2, 32), member(3, 32), member(4, 31)];
        let now = |change| super::objection(&members, &change, |member| member.is_seen_since(32));
        assert_eq!(objection(&members, &change(3, 0)), None);
        assert!(now(change(3, 0)).unwrap().contains(&members[3].account.to_string()));
        assert_eq!((now(change(4, 0)), now(change(5, 1))), (None, None));
    }

    fn change(number: u8, power: u64) -> Change {
        Change::Validator { account: Address::repeat_byte(number), public_key: Bytes::new(), power }
    }

    #[test]
    fn who_is_there_may_not_go_before_who_is_not() {
        let members = [member(1, 32), member(2, 30), member(3, 32), member(4, 0)];
        let reason = objection(&members, &change(3, 0)).unwrap();
        assert!(reason.contains("power 2 of 3") && reason.contains(&members[3].account.to_string()), "{reason}");
        assert_eq!(objection(&members, &change(4, 0)), None);
        assert_eq!(objection(&members, &change(5, 1)), None, "four of five");
        assert!(objection(&members, &change(4, 2)).is_some(), "three of five");
        assert_eq!(objection(&members, &change(1, 3)), None, "five of six");
    }

    #[test]
    fn little_is_known_of_a_new_set_and_nothing_of_a_development_node() {
        let members = [1, 2, 3, 4].map(|number| Member { last_blocks: BLOCKS_MIN - 1, ..member(number, 0) });
        assert_eq!(objection(&members, &change(3, 0)), None);
        assert_eq!(objection(&[], &change(3, 1)), None);
    }
}
