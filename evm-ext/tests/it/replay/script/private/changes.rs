//! The functions of version 1 whose results or gas change in version 2.
use super::*;
use pervade_contracts::ISemantics::{self, Format, ValueKind};

const KEY: Key = Key { kind: IThings::KeyType::P256, seed: 12 };
const PROGRAM: &str = r#"{"observations":[{"property":"urn:n4","value":"$","point":","}]}"#;

/// A mapping, and a fleet with triggers, which version 1 has stored.
pub(super) struct OldState {
    model: B256,
    mapping: B256,
    fleet: B256,
    instances: Vec<B256>,
}

fn model_with(kind: ValueKind) -> ISemantics::defineModelCall {
    ISemantics::defineModelCall { iri: "urn:old".into(), properties: vec![property("urn:n4", kind)] }
}

impl OldState {
    pub(super) fn create(chain: &mut Recorder) -> Self {
        let model = define_model(chain, model_with(ValueKind::Number));
        let mapping = define_mapping(chain, model, Format::Json, PROGRAM);
        let fleet = fleet(chain, "urn:old:{{N}}");
        let instances = chain.get(OWNER, enrollment(fleet, &["a", "b"]));
        chain.send(OWNER, IThings::rotateKeyCall { thing: instances[0], keyType: KEY.kind, key: KEY.public() });
        fleets::watch(chain, fleet, model);
        Self { model, mapping, fleet, instances }
    }

    /// Makes the same calls under either version.
    pub(super) fn call(&self, chain: &mut Recorder, version: ProtocolVersion) {
        let (model, thing) = (self.model, self.instances[0]);
        let either = |old: &'static str, new: &'static str| if version == ProtocolVersion::V1 { old } else { new };
        chain.send(OWNER, model_with(ValueKind::Counter)).gives(either("MalformedArguments", "ok"));
        let key = signatures::meter_key(KEY, self.mapping);
        let rotation = IThings::rotateKeyCall { thing: self.instances[1], keyType: KEY.kind, key };
        chain.send(OWNER, rotation).gives(either("Limit.KeyBytes", "ok"));
        let program = bytes(PROGRAM.replacen('{', r#"{"checksum":"none","#, 1));
        chain
            .send(OWNER, ISemantics::defineMappingCall { model, format: Format::Json, program })
            .gives(either("InvalidMapping", "ok"));
        // The old mapping keeps dropping the dot, even if it is defined again.
        for (suffix, outcome) in [("", "Observed"), (either("", " "), either("Observed", "PayloadRejected"))] {
            let mapping = define_mapping(chain, model, Format::Json, &format!("{PROGRAM}{suffix}"));
            let message = message(chain, thing, mapping, r#""-21.5""#);
            chain.send(GATEWAY, IThings::publishCall { message }).gives(outcome);
        }
        let property = keccak256("urn:n4");
        chain.send(OTHER, ISemantics::latestCall { source: thing, subject: thing, model, property });
        chain.send(OTHER, ISemantics::trustLevelOfCall { source: thing, subject: thing, model, property });
        serve(chain, self.fleet);
        chain.block();
    }
}
