//! Tests of gas quotas on chains with free gas.
use super::host;
use crate::{memory_host::MemoryHost, things::quotas};
use alloy_primitives::Address;
use pervade_chainspec::{BaseFeeRule, PervadeConfig, Rules, params::THINGS_ADDRESS};

const OTHER: Address = Address::repeat_byte(0xa2);
const RELAYER: Address = Address::repeat_byte(0xa3);

fn free() -> MemoryHost {
    let mut chain = PervadeConfig::new(Vec::new(), 200_000_000);
    chain.base_fee = BaseFeeRule::Zero;
    MemoryHost::new(chain)
}

#[test]
fn quota_is_exact_and_applies_only_with_free_gas() {
    let mut free = free();
    let quota = Rules::LATEST.limits.quota_gas_default;
    let steps = free.run(THINGS_ADDRESS, |frame| {
        let mut steps = vec![quotas::allows(frame, OTHER, quota)?, quotas::allows(frame, OTHER, quota + 1)?];
        quotas::take(frame, OTHER, quota)?;
        steps.push(quotas::allows(frame, OTHER, 1)?);
        quotas::give_back(frame, OTHER, 7)?;
        steps.extend([quotas::allows(frame, OTHER, 7)?, quotas::allows(frame, OTHER, 8)?]);
        steps.push(quotas::allows(frame, RELAYER, quota)?);
        Ok(steps)
    });
    assert_eq!(steps.unwrap(), [true, false, false, true, false, true]);
    let mut priced = host();
    assert!(priced.run(THINGS_ADDRESS, |frame| quotas::allows(frame, OTHER, u64::MAX)).unwrap());
}
