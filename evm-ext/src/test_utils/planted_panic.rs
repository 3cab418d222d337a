//! A bug that tests can plant in a node. Only builds with debug assertions contain it.
use alloy_primitives::Address;
use revm::state::EvmState;
use std::{env, sync::LazyLock};

static ACCOUNT: LazyLock<Option<Address>> = LazyLock::new(|| env::var("PERVADE_TEST_PANIC_AT").ok()?.parse().ok());

/// Panics if a transaction has accessed the account in the environment variable `PERVADE_TEST_PANIC_AT`.
pub(crate) fn check(accessed: &EvmState) {
    assert!(ACCOUNT.as_ref().is_none_or(|account| !accessed.contains_key(account)), "planted panic");
}
