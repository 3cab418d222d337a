//! Corrections of the readings of a public and a private fleet.
use super::*;
use IThings::{acceptCorrectionCall, invalidateReadingsCall, withdrawCorrectionCall};

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    let stream = Stream::register(chain, 113, true).name;
    let thing = fleet(chain, "urn:corrected:{{N}}");
    let meter = chain.get(OWNER, enrollment(thing, &["a"]))[0];
    let to_ms = chain.now * 1_000;
    let valid = |thing| invalidateReadingsCall {
        thing,
        device: B256::ZERO,
        property: B256::ZERO,
        fromTimeMs: 1,
        toTimeMs: to_ms,
        reason: "unplugged".into(),
    };

    chain.send(OWNER, valid(word(1))).gives("UnknownThing");
    chain.send(OTHER, valid(thing)).gives("NotAuthorized");
    chain.send(OWNER, invalidateReadingsCall { device: meter, ..valid(thing) }).gives("CorrectionFault.Device");
    chain.send(OWNER, invalidateReadingsCall { fromTimeMs: to_ms, ..valid(thing) }).gives("CorrectionFault.Range");
    chain.send(OWNER, invalidateReadingsCall { toTimeMs: u64::MAX, ..valid(thing) }).gives("CorrectionFault.Range");
    chain
        .send(OWNER, invalidateReadingsCall { reason: "x".repeat(257), ..valid(thing) })
        .gives("CorrectionFault.Reason");
    chain.send(OTHER, acceptCorrectionCall { id: u64::MAX }).gives("CorrectionFault.Unknown");

    let id = chain.get(OWNER, invalidateReadingsCall { reason: "x".repeat(256), ..valid(meter) });
    chain.send(OWNER, invalidateReadingsCall { device: word(7), property: word(8), ..valid(stream) });
    chain.send(OTHER, acceptCorrectionCall { id });
    chain.send(OTHER, withdrawCorrectionCall { id }).gives("NotAuthorized");
    chain.send(OWNER, withdrawCorrectionCall { id });
    chain.send(OTHER, acceptCorrectionCall { id }).gives("CorrectionFault.Withdrawn");

    let offer = chain.get(OWNER, IThings::offerTransferCall { thing, to: OTHER.address() });
    chain.send(OTHER, IThings::acceptTransferCall { thing, offer, description: thing_model("urn:corrected:{{N}}") });
    chain.send(OTHER, valid(meter)).gives("CorrectionFault.EarlierOwner");
}
