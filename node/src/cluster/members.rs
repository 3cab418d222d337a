//! Reads the members' nodes, and logs changes to the validator set.
use alloy_primitives::Address;
use pervade_chainspec::{ChainSpec, ValidatorConfig};
use pervade_evm_ext::governance;
use pervade_p2p::MemberPeers;
use pervade_storage::{Storage, StorageError};

/// Returns the peers that the last committed state admits to a closed network.
pub(crate) fn member_peers(spec: &ChainSpec, storage: &Storage) -> Result<MemberPeers, StorageError> {
    let view = storage.latest_view();
    Ok(MemberPeers::new(spec, governance::nodes(spec, &view)?, governance::expelled_nodes(spec, &view)?))
}

/// The difference between two validator sets, by account.
#[derive(Debug, Default, PartialEq, Eq)]
struct SetChange {
    added: Vec<Address>,
    removed: Vec<Address>,
    /// The validators whose key or voting power changed.
    changed: Vec<Address>,
}

impl SetChange {
    fn between(before: &[ValidatorConfig], after: &[ValidatorConfig]) -> Self {
        let mut change = Self::default();
        let find =
            |set: &[ValidatorConfig], account| set.iter().find(|validator| validator.account == account).cloned();
        for validator in after {
            match find(before, validator.account) {
                None => change.added.push(validator.account),
                Some(earlier) if earlier != *validator => change.changed.push(validator.account),
                Some(_) => {}
            }
        }
        let removed = before.iter().filter(|validator| find(after, validator.account).is_none());
        change.removed = removed.map(|validator| validator.account).collect();
        change
    }
}

/// Logs the difference between the validator set of `height` and the previous one.
pub(super) fn log_change(height: u64, before: &[ValidatorConfig], after: &[ValidatorConfig]) {
    let SetChange { added, removed, changed } = SetChange::between(before, after);
    let power: u64 = after.iter().map(|validator| validator.power).sum();
    tracing::info!(height, validators = after.len(), power, ?added, ?removed, ?changed, "validator set changed");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_added_removed_and_changed_validators() {
        let validator = |number: u8, key: u8, power| ValidatorConfig {
            account: Address::repeat_byte(number),
            public_key: vec![key; 33].into(),
            power,
        };
        let before = [validator(1, 1, 1), validator(2, 2, 1), validator(3, 3, 1), validator(4, 4, 1)];
        let after = [validator(1, 1, 1), validator(2, 2, 5), validator(3, 9, 1), validator(5, 5, 1)];
        let [two, three, four, five] = [2, 3, 4, 5].map(Address::repeat_byte);
        let expected = SetChange { added: vec![five], removed: vec![four], changed: vec![two, three] };
        assert_eq!(SetChange::between(&before, &after), expected);
    }
}
