//! Finds the allow rules through which one tenant can use the devices of another.
use super::{AllowRule, BindingsConfig, HostPattern};
use crate::{
    MessageDelivery, Tenant,
    target::{TargetHost, segment_matches},
};

impl BindingsConfig {
    /// Returns the URL pattern of the first allow rule whose destinations more than one tenant can reach.
    ///
    /// A rule that serves anyone promises no separation. Neither does a webhook need it, because each thing has its own
    /// path and secret.
    pub fn shared_destination(&self) -> Option<String> {
        let rule = self.allow.iter().filter(|rule| rule.is_exclusive()).find(|rule| {
            let mut overlapping = self.allow.iter().filter(|other| rule.overlaps(other));
            let first = rule.audience.tenants.first();
            overlapping.any(|other| other.audience.tenants.iter().any(|tenant| Some(tenant) != first))
        })?;
        let host = match &rule.host {
            HostPattern::Exactly(host) => host.to_string(),
            HostPattern::Below(parent) => format!("*.{parent}"),
        };
        Some(format!("{}://{host}:{}{}", rule.scheme.name(), rule.port, rule.path))
    }
}

impl AllowRule {
    fn is_exclusive(&self) -> bool {
        self.scheme.profile().messages != MessageDelivery::Pushed && !self.audience.tenants.contains(&Tenant::Anyone)
    }

    /// Returns whether some URL matches both rules.
    fn overlaps(&self, other: &Self) -> bool {
        self.scheme == other.scheme
            && self.port == other.port
            && hosts_overlap(&self.host, &other.host)
            && paths_overlap(&self.path, &other.path)
    }
}

fn hosts_overlap(one: &HostPattern, other: &HostPattern) -> bool {
    match (one, other) {
        (HostPattern::Exactly(host), pattern) | (pattern, HostPattern::Exactly(host)) => pattern.matches(host),
        (HostPattern::Below(one_parent), HostPattern::Below(other_parent)) => {
            one_parent == other_parent
                || one.matches(&TargetHost::Name(other_parent.clone()))
                || other.matches(&TargetHost::Name(one_parent.clone()))
        }
    }
}

fn paths_overlap(one: &str, other: &str) -> bool {
    for (left, right) in one.split('/').zip(other.split('/')) {
        if !segments_overlap(left, right) {
            return false;
        }
        if left.ends_with("**") || right.ends_with("**") {
            return true;
        }
    }
    one.split('/').count() == other.split('/').count()
}

fn segments_overlap(one: &str, other: &str) -> bool {
    if !one.contains('*') || !other.contains('*') {
        return segment_matches(one, other) || segment_matches(other, one);
    }
    // Each wildcard can stand for the middle of the other pattern, so only the ends must agree.
    let is_fixed = |pair: &(char, char)| pair.0 != '*' && pair.1 != '*';
    let mut starts = one.chars().zip(other.chars()).take_while(is_fixed);
    let mut ends = one.chars().rev().zip(other.chars().rev()).take_while(is_fixed);
    starts.all(|(left, right)| left == right) && ends.all(|(left, right)| left == right)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Address;

    const A: Tenant = Tenant::Account(Address::repeat_byte(0xa));
    const B: Tenant = Tenant::Account(Address::repeat_byte(0xb));

    fn shared(rules: &[(&str, Vec<Tenant>)]) -> Option<String> {
        let mut config = BindingsConfig::default();
        for (url, tenants) in rules {
            config.allow_url(url, tenants).unwrap();
        }
        config.shared_destination()
    }

    #[test]
    fn finds_a_destination_that_two_tenants_can_reach() {
        let found = Some("mqtt://broker.test:1883/a".to_owned());
        assert_eq!(shared(&[("mqtt://broker.test/a", vec![A, B])]), found);
        for other in [B, Tenant::Anyone] {
            assert_eq!(shared(&[("mqtt://broker.test/a", vec![A]), ("mqtt://broker.test", vec![other])]), found);
        }

        for url in ["mqtt://broker.test/ab", "mqtt://broker.test:1884/a", "mqtt://other.test/a"] {
            assert_eq!(shared(&[("mqtt://broker.test/a", vec![A]), (url, vec![B])]), None, "{url}");
        }
        assert_eq!(shared(&[("mqtt://broker.test/a", vec![A]), ("mqtt://broker.test", vec![A])]), None);
        assert_eq!(shared(&[("mqtt://broker.test", vec![A, B, Tenant::Anyone])]), None);
        assert_eq!(shared(&[(crate::protocols::WEBHOOK_BASE, vec![A, B])]), None);
    }

    #[test]
    fn patterns_overlap_if_some_url_matches_both() {
        for (one, other, expected) in [
            ("/a/**", "/*/b/c", true),
            ("/*/a", "/b/*", true),
            ("/*/a", "/*/b", false),
            ("/a", "/a/**", false),
            ("/a/*", "/a/b/c", false),
            ("/a-*", "/*.json", true),
            ("/a-*", "/b-*", false),
            ("/*.xml", "/*.json", false),
        ] {
            assert_eq!([paths_overlap(one, other), paths_overlap(other, one)], [expected; 2], "{one} {other}");
        }

        let below = |parent: &str| HostPattern::Below(parent.to_owned());
        let exactly = |name: &str| HostPattern::Exactly(TargetHost::Name(name.to_owned()));
        let plant = below("plant.test");
        for (other, expected) in [
            (below("plant.test"), true),
            (below("a.plant.test"), true),
            (below("myplant.test"), false),
            (exactly("a.plant.test"), true),
            (exactly("plant.test"), false),
        ] {
            assert_eq!([hosts_overlap(&plant, &other), hosts_overlap(&other, &plant)], [expected; 2], "{other:?}");
        }
    }
}
