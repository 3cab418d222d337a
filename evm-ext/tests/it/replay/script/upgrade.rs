//! The networks that activate a version by vote.
use super::{devices::*, governance::schedule_upgrade, *};
use pervade_chainspec::ProtocolVersion;
use pervade_contracts::{
    IContractDatabase,
    IGovernance::{Readiness, protocolVersionCall},
    ISemantics::{self, Format},
    IThings,
};

pub(super) fn genesis() -> String {
    genesis_file(NetworkParams {
        precompiles: PrecompileActivations::all_from_genesis(),
        test_version: true,
        ..NetworkParams::new(7105, vec![validator(VALIDATORS[0], 1)])
    })
}

pub(super) fn previous_genesis() -> String {
    genesis_file(NetworkParams {
        precompiles: PrecompileActivations::all_from_genesis(),
        protocol_version: ProtocolVersion::new(ProtocolVersion::LATEST.get() - 1),
        ..NetworkParams::new(7106, vec![validator(VALIDATORS[0], 1)])
    })
}

/// Shows that a mapping, a thing and a trigger of the previous version keep working in the newest one.
pub(super) fn record_continuation(chain: &mut Recorder) {
    chain.send(OWNER, IThings::fundCall { account: consumer(0).address() }).value(ETHER);
    let model = Telemetry::define(chain).model;
    let thing = sensor(chain, "urn:continued");
    let stored = define_mapping(chain, model, Format::Json, &document("$", 1));
    triggers::create(chain, consumer(0), triggers::published(thing));
    restarts::record_before(chain);

    let latest = ProtocolVersion::LATEST.get();
    let upgrade = schedule_upgrade(latest, chain.now + 3_600, Readiness::AllValidators);
    chain.send(VALIDATORS[0], upgrade.proposal(chain)).gives("Enacted");
    chain.wait(3_600);
    // The first of these two blocks activates the version for the second.
    for version in [latest - 1, latest] {
        let message = message(chain, thing, stored, "7");
        chain.send(GATEWAYS[0], IThings::publishCall { message }).gives("Observed");
        assert_eq!(chain.get(OTHER, protocolVersionCall {}).version, version);
    }
}

/// Returns a mapping document that repeats one rule.
fn document(selector: &str, rules: usize) -> String {
    let rule = format!(r#"{{"property":"urn:t","value":"{selector}"}}"#);
    format!(r#"{{"observations":[{}]}}"#, vec![rule; rules].join(","))
}

/// Shows that the rules change in exactly the first block of the new version, and that older state stays valid.
pub(super) fn record(chain: &mut Recorder) {
    chain.send(OWNER, IThings::fundCall { account: consumer(0).address() }).value(ETHER);
    let model = Telemetry::define(chain).model;
    let thing = sensor(chain, "urn:upgraded");
    // The test version could not define this mapping, because it allows only 100 rules.
    let stored = define_mapping(chain, model, Format::Json, &document("$", 101));
    triggers::create(chain, consumer(0), triggers::published(thing));

    chain.announced = ProtocolVersion::TEST;
    let upgrade = schedule_upgrade(ProtocolVersion::TEST.get(), chain.now + 10, Readiness::AllValidators);
    chain.send(VALIDATORS[0], upgrade.proposal(chain)).gives("Enacted");
    chain.wait(10);
    // The first of these two blocks activates the version for the second.
    for (version, suffix, [function, format, limit]) in [
        (ProtocolVersion::LATEST, "", ["ok"; 3]),
        (ProtocolVersion::TEST, " ", ["UnknownFunction", "InvalidMapping", "Limit.Semantics"]),
    ] {
        let exists = IContractDatabase::existsCall { database: B256::ZERO, table: B256::ZERO, key: B256::ZERO };
        chain.send(OTHER, exists).gives(function);
        // The suffix makes the mapping a new one.
        let define =
            |format, text: String| ISemantics::defineMappingCall { model, format, program: bytes(text + suffix) };
        chain.send(OWNER, define(Format::MBus, document("volume", 1))).gives(format);
        chain.send(OWNER, define(Format::Json, document("$.a", 101))).gives(limit);
        let message = message(chain, thing, stored, "7");
        chain.send(GATEWAYS[0], IThings::publishCall { message }).gives("Observed");
        assert_eq!(chain.get(OTHER, protocolVersionCall {}).version, version.get());
    }
}
