use super::*;
use crate::limits::{ATTEMPTS_RUNNING_MAX, BUDGET_GAS, BUDGET_GAS_ANYONE, SUBSCRIPTIONS_MAX, TENANTS_MAX};
use alloy_primitives::Address;
use pervade_bindings::SystemResolver;

const A: Address = Address::repeat_byte(0xa);
const B: Address = Address::repeat_byte(0xb);

impl GatewayConfig {
    /// Parses a configuration that must be valid.
    pub(crate) fn from_text(text: &str) -> Self {
        parse(text).unwrap()
    }

    /// Returns the setup of a configuration that must be valid.
    pub(crate) fn into_setup(self) -> GatewaySetup {
        GatewaySetup::new(self, SystemResolver).unwrap()
    }
}

fn parse(text: &str) -> Result<GatewayConfig, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    GatewayConfig::read(file.path()).map_err(|error| error.to_string())
}

/// Returns the tenants of a configuration that consists of `sections` and one URL for `named`.
fn tenants(named: &[Tenant], sections: &str) -> Result<BTreeMap<Tenant, TenantLimits>, String> {
    let mut config = GatewayConfig::from_text(sections);
    config.bindings.allow_url("mqtt://localhost", named).map_err(|error| error.to_string())?;
    let setup = GatewaySetup::new(config, SystemResolver).map_err(|error| error.to_string())?;
    Ok(setup.settings.tenants.clone())
}

#[test]
fn errors_cover_the_fields_of_the_service_and_of_the_bindings() {
    for (text, expected) in [
        ("allowed = 1", "expected one of ca, attempt_ms, never_rolled_back, fees, batch, private, allow, alias,"),
        ("attempt_ms = 1\nnever_rolled_back = 1", "line 2, column 21"),
        ("never_rolled_back = true\nattempt_ms = 'x'", "line 2, column 14"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn divides_what_explicit_shares_leave_equally() {
    let named = [Tenant::Account(A), Tenant::Account(B), Tenant::Anyone];
    let section = format!("[[tenant]]\naccount = '{A}'\ngas = 7\nperiod_seconds = 86400\nsubscriptions = 24");
    let tenants = tenants(&named, &section).unwrap();
    let [first, second, anyone] = named.map(|tenant| tenants[&tenant]);
    assert_eq!((first.gas, first.period.as_secs(), first.subscriptions), (Some(7), 86_400, 24));
    assert_eq!((second.gas, second.subscriptions), (Some(BUDGET_GAS), (SUBSCRIPTIONS_MAX - 24) / 2));
    assert_eq!(first.attempts, ATTEMPTS_RUNNING_MAX / 3);
    assert_eq!((anyone.gas, anyone.subscriptions), (Some(BUDGET_GAS_ANYONE), second.subscriptions));
}

#[test]
fn enforces_limits_of_tenant_sections() {
    let named = [Tenant::Account(A), Tenant::Account(B)];
    let with = |line: &str| tenants(&named, &format!("[[tenant]]\naccount = '{A}'\n{line}"));
    with(&format!("subscriptions = {}", SUBSCRIPTIONS_MAX - 1)).unwrap();
    for (line, field) in [
        (format!("subscriptions = {SUBSCRIPTIONS_MAX}"), "tenant.subscriptions"),
        ("gas = 0".to_owned(), "tenant[0].gas"),
        ("period_seconds = 0".to_owned(), "tenant[0].period_seconds"),
        ("period_seconds = 86401".to_owned(), "tenant[0].period_seconds"),
        (format!("[[tenant]]\naccount = '{A}'"), "tenant[1].account"),
        ("[[tenant]]\naccount = '*'".to_owned(), "tenant[1].account"),
    ] {
        assert!(with(&line).unwrap_err().starts_with(field), "{line}");
    }
    let many: Vec<_> =
        (0..=TENANTS_MAX).map(|n| Tenant::Account(Address::left_padding_from(&n.to_be_bytes()))).collect();
    assert!(tenants(&many[1..], "").unwrap().values().all(|limits| limits.attempts == 1));
    assert!(tenants(&many, "").unwrap_err().contains("at most 256"));
}
