//! Recognizes the messages of platforms whose meaning a draft cannot infer from the names of their fields.
use super::{Proposal, bundled_model, trial::Examples};
use pervade_semantics::{json::DocumentValue, jsonpath::Path};
use serde_json::Value;

/// A format that has a bundled mapping.
struct Platform {
    /// The mapping's place in `contracts/models`.
    name: &'static str,
    mapping: &'static str,
    /// A path that only this format has.
    mark: &'static str,
    /// What the user must know about the readings.
    advice: &'static str,
}

const OCPP_ADVICE: &str = "each connector is a subject, so an offer names its number. The total is the register without \
                           a phase, or else the sum of three phases. Name a single phase as 1#L1. A message that \
                           names no connector is rejected, so let the backend add it to StopTransaction and \
                           TransactionEvent";

const PLATFORMS: [Platform; 3] = [
    Platform {
        name: "cold-chain/traccar",
        mapping: include_str!("../../../../../contracts/models/cold-chain/traccar.mapping.json"),
        mark: "$.position.fixTime",
        advice: "a position is dated by $.position.fixTime, and skipped unless it is valid. Each probe, such as temp1, is \
                 a subject. For several trackers, add a fleet with --device-field '$.device.uniqueId'",
    },
    Platform {
        name: "smart-meter/ocpp",
        mapping: include_str!("../../../../../contracts/models/smart-meter/ocpp.mapping.json"),
        mark: "$.meterValue[0].sampledValue",
        advice: OCPP_ADVICE,
    },
    Platform {
        name: "smart-meter/ocpp-j",
        mapping: include_str!("../../../../../contracts/models/smart-meter/ocpp-j.mapping.json"),
        mark: "$[3].meterValue[0].sampledValue",
        advice: OCPP_ADVICE,
    },
];

/// Proposes a bundled mapping that reads the examples, unless the user has chosen another model.
pub(super) fn recognize(documents: &[DocumentValue], examples: &Examples, chosen: Option<&Value>) -> Option<Proposal> {
    let has_mark = |platform: &&Platform| {
        Path::parse(platform.mark).is_ok_and(|path| documents.iter().all(|it| path.find(it, it).is_some()))
    };
    let Platform { name, mapping, advice, .. } = PLATFORMS.iter().find(has_mark)?;
    let document: Value = serde_json::from_str(mapping).ok()?;
    let model = bundled_model(document["model"].as_str()?).filter(|model| chosen.is_none_or(|it| it == model))?;
    examples.decode(&model, &document).ok().filter(|values| !values.is_empty())?;

    let found =
        format!("this is the bundled mapping {name}; `pervade mapping run` lists the values that it leaves out");
    Some(Proposal { document, report: vec![found, (*advice).to_owned()] })
}
