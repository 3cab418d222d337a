//! The stages of a request, from its gateways to its callback.
use super::{PathBuilder, failed_call, gateways, newest, problem};
use crate::{HistoryError, things::decode_enum};
use alloy_primitives::U256;
use pervade_contracts::IThings::CallbackFailed;
use pervade_evm_ext::things;
use pervade_rpc_types::{Part, RequestOperation, RequestStatus, sentence};

const TRY: &str = "run the operation with `pervade gateway try` and the gateway's configuration";

pub(super) fn explain(path: &mut PathBuilder<'_>, id: U256) -> Result<(), HistoryError> {
    let stores = path.stores;
    let view = path.stores.storage().latest_view();
    let unknown =
        || HistoryError::argument(0, format!("request {id} does not exist, or has finished and left the state"));
    let request = things::request(stores.spec(), &view, view.number(), id)?.ok_or_else(unknown)?;
    let owner =
        things::thing(stores.spec(), &view, view.number(), request.thing)?.map_or(request.requester, |it| it.owner);
    let status = decode_enum(request.status, RequestStatus::from_abi)?;
    let is_read = decode_enum(request.operation, RequestOperation::from_abi)? == RequestOperation::ReadProperty;
    let is_open = matches!(status, RequestStatus::Pending | RequestStatus::Queued);
    let is_reported = !is_open && !matches!(status, RequestStatus::Expired | RequestStatus::Canceled);

    let reports = gateways::connect(path, &request.gateways, owner, is_reported, |_| None)?;
    // The present state of the gateways has no bearing on a request that they have settled.
    if let Some(connected) = path.found.stages.last_mut().filter(|_| is_reported) {
        connected.problem = None;
    }

    let attempt = reports.iter().flat_map(|report| &report.failures).find(|failure| failure.request_id == id);
    let blocked = reports.iter().find_map(|report| gateways::blocked(report, owner)).filter(|_| !is_reported);
    let failure = match status {
        RequestStatus::Canceled => Some(("received", "the requester has canceled it", "create a new request")),
        _ if blocked.is_some() && attempt.is_none() => None,
        RequestStatus::Expired => Some(("received", "no response was reported before the deadline", TRY)),
        _ if is_open => Some(("received", "no response has been reported yet", "wait for the gateway's next attempt")),
        _ => cause(request.code, is_read),
    };

    let detail = attempt.map(|attempt| sentence!(": {}", Part::text(&attempt.reason)));
    for name in ["received", "decoded"] {
        let failure = failure.filter(|(stage, ..)| *stage == name && !path.has_failed());
        let has_passed = is_reported && failure.is_none() && !path.has_failed();
        let failure = failure.and_then(|(_, reason, fix)| problem(sentence!("{}{}", reason, detail), fix));
        path.stage(name, Some(has_passed.into()), "of 1 response", failure);
    }
    path.stage("committed", Some(is_reported.into()), "of 1 outcome", blocked);

    let failure = match status {
        RequestStatus::Parked => {
            let output = newest::<CallbackFailed>(stores, &[&[id.into()]], 1)?.pop();
            let end = output.map_or_else(|| "failed or could not run".into(), |(_, event)| failed_call(&event.output));
            problem(sentence!("the callback {}", end), "remove the cause, and call retryCallback")
        }
        RequestStatus::Settled => problem(
            "the callback is queued",
            "wait, or call retryCallback if the base fee has exceeded its maxFeePerGas",
        ),
        _ => None,
    };
    path.stage("delivered", Some((is_reported && failure.is_none()).into()), "of 1 outcome", failure);
    Ok(())
}

/// Returns the stage, the reason and the fix for a failure code.
fn cause(code: u16, is_read: bool) -> Option<(&'static str, &'static str, &'static str)> {
    const CHECK: &str = "read the device's state before you send the command again";
    Some(match (code, is_read) {
        (0, _) => return None,
        (2, _) => ("received", "the device is unreachable", "check the device and the address in its description"),
        (3, _) => ("received", "the device has refused the request", "check the input and the gateway's credentials"),
        (7, _) => {
            ("received", "the request is invalid or not allowed", "check it against the gateway's [[allow]] rules")
        }
        (1, false) => ("received", "the outcome of the command is unknown, or differs between its devices", CHECK),
        (9, false) => ("received", "a newer write has replaced it", "see that request"),
        (_, false) => ("received", "the command was handed over, but not confirmed", CHECK),
        (1, true) => ("received", "the device did not respond in time", TRY),
        (4, true) => ("decoded", "the request or the response is malformed", TRY),
        (5, true) => (
            "decoded",
            "the result is too large",
            "raise maxResultBytes, reduce the response with a mapping, or split the range of a file",
        ),
        (6, true) => {
            ("decoded", "the gateways got different responses", "use a mapping, with Median for a measured value")
        }
        (8, true) => {
            ("decoded", "the mapping cannot decode the response", "try it with `pervade mapping run --explain`")
        }
        (_, true) => ("received", "the gateway supports none of the forms", "correct the description"),
    })
}
