//! Runs one attempt through a binding within its time limit, and records how far a command has got.
use crate::{
    binding::Call,
    command::Stage,
    error::{Failure, FailureCode},
    exchange::BindingResponse,
    profile::CommandDelivery,
    registry::binding,
};
use std::pin::pin;
use tokio::time::{Instant, sleep_until};

/// Performs a call. It ends at `deadline`, unless it only waits for the confirmation of a command.
pub(crate) async fn run(call: Call<'_>, deadline: Instant) -> Result<BindingResponse, Failure> {
    let scheme = call.admitted.target().scheme;
    let is_unkeyed = call.exchange.operation.is_command() && scheme.profile().commands == CommandDelivery::Unkeyed;
    let mut attempt = pin!(async {
        if is_unkeyed { command_controller(call).await } else { binding(scheme.profile()).perform(call).await }
    });
    tokio::select! {
        // The timer comes first, so that a process that resumes after a pause sends nothing.
        biased;
        () = sleep_until(deadline) => {}
        response = &mut attempt => return response,
    }
    if call.exchange.handover.keep_listening() {
        return attempt.await;
    }
    Err(Failure { transient: !is_unkeyed || call.exchange.handover.stage() == Stage::Unsent, ..Failure::timeout() })
}

/// Commands a controller, whose failures tell by themselves how far the command has got.
async fn command_controller(call: Call<'_>) -> Result<BindingResponse, Failure> {
    let (binding, handover) = (binding(call.admitted.target().scheme.profile()), &call.exchange.handover);
    let response = binding.perform(call).await;
    handover.reach(match &response {
        _ if handover.stage() == Stage::Unsent => Stage::Unsent,
        Ok(_) => Stage::Confirmed,
        Err(failure) if failure.may_have_executed || failure.code == FailureCode::TooLarge => Stage::Sent,
        Err(failure) if failure.code == FailureCode::RejectedByThing => Stage::Refused,
        Err(_) => Stage::Unsent,
    });
    response
}
