//! Corrections that have messages decoded again.
use super::*;
use IThings::{acceptCorrectionCall, decodeAgainCall, withdrawCorrectionCall};

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    let mapping = Telemetry::define(chain).mapping;
    let thing = fleet(chain, "urn:decoded:{{N}}");
    let valid = decodeAgainCall {
        thing,
        device: B256::ZERO,
        mappingId: mapping,
        fromTimeMs: 1,
        toTimeMs: chain.now * 1_000,
        reason: "renamed".into(),
    };

    chain.send(OTHER, valid.clone()).gives("NotAuthorized");
    chain.send(OWNER, decodeAgainCall { mappingId: B256::ZERO, ..valid.clone() }).gives("CorrectionFault.Mapping");
    let id = chain.get(OWNER, valid);
    chain.send(OTHER, acceptCorrectionCall { id });
    chain.send(OWNER, withdrawCorrectionCall { id });
}
