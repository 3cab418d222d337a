//! Remembers which addresses of a thing's subscriptions belong to different brokers.
//!
//! A move shows that only once: the new address has no session. After a restart, or on a return to a broker whose
//! session could not be deleted, both addresses have one, just as two names of the same broker do.
//!
//! A row's key is the thing followed by the hash of an address. Its value is a label, which the names of one broker share.
use alloy_primitives::{B256, keccak256};
use pervade_journal::{JournalError, Row, Table, Transaction};

const BROKERS: Table = Table("brokers");

/// A subscription that has moved to another address with the same session name.
#[derive(Clone, Copy)]
pub(super) struct Move {
    pub(super) thing: B256,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Move {
    /// Records the first connection after the move, and returns whether the subscription has left its broker.
    pub(super) fn note(self, transaction: &mut Transaction<'_>, has_started_anew: bool) -> Result<bool, JournalError> {
        let key = |address: u64| [self.thing.as_slice(), &address.to_be_bytes()].concat();
        let old = transaction.get(BROKERS, &key(self.from))?.unwrap_or_else(|| self.from.to_be_bytes().to_vec());
        let new = match transaction.get(BROKERS, &key(self.to))? {
            Some(known) if known != old || !has_started_anew => known,
            None if !has_started_anew => old.clone(),
            // The new label must differ from the old one, even if this address has had that.
            _ => keccak256([old.as_slice(), &self.to.to_be_bytes()].concat()).to_vec(),
        };
        transaction.put(BROKERS, &key(self.from), &old)?;
        transaction.put(BROKERS, &key(self.to), &new)?;
        Ok(new != old)
    }
}

/// Deletes the rows of a thing that the gateway no longer serves.
pub(super) fn forget(transaction: &mut Transaction<'_>, thing: B256) -> Result<(), JournalError> {
    for Row { key, .. } in transaction.rows(BROKERS, thing.as_slice(), None, usize::MAX)? {
        transaction.delete(BROKERS, &key)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_journal::Journal;

    #[tokio::test]
    async fn addresses_with_a_session_differ_only_if_one_has_lacked_it() {
        let journal = Journal::in_memory();
        // The addresses 1 and 2 are names of one broker, and 3 and 4 are those of another.
        for (from, to, has_started_anew, has_left) in [
            (1, 2, false, false),
            (2, 3, true, true),
            (2, 3, false, true),
            (3, 4, false, false),
            (4, 1, false, true),
            (1, 2, false, false),
        ] {
            let moved = Move { thing: B256::ZERO, from, to };
            let noted = journal.transact(move |transaction| moved.note(transaction, has_started_anew)).await;
            assert_eq!(noted.unwrap(), has_left, "from {from} to {to}");
        }
    }
}
