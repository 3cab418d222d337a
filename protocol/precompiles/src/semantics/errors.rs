//! Converts the errors of `pervade-semantics` to reverts, and charges gas for its work.
use super::ISemantics;
use crate::{Frame, PrecompileError, PrecompileRevert};
use alloy_primitives::{B256, U256};
use pervade_contracts::{
    IPrecompile::{self, Limit},
    Rules,
};
use pervade_semantics::{Error, Meter};

/// A meter that charges one gas for each unit of work before the work is done.
pub(super) struct MappingGasMeter<'m, 'f> {
    frame: &'m mut Frame<'f>,
    stopped: Option<PrecompileError>,
}

impl Meter for MappingGasMeter<'_, '_> {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        self.frame.charge(work).map_err(|error| {
            self.stopped = Some(error);
            Error::OutOfWork
        })
    }

    fn rules(&self) -> &'static Rules {
        self.frame.rules()
    }
}

/// Runs `body` with a meter that charges `frame`, and converts its error to a revert.
pub(super) fn metered<T>(
    frame: &mut Frame<'_>,
    body: impl FnOnce(&mut dyn Meter) -> Result<T, Error>,
) -> Result<T, PrecompileError> {
    let mut meter = MappingGasMeter { frame, stopped: None };
    body(&mut meter).map_err(|error| meter.stopped.take().unwrap_or_else(|| revert(error)))
}

/// Converts an error to its ABI error. The error's text becomes the off-chain diagnostic.
pub(super) fn revert(error: Error) -> PrecompileError {
    let revert = match &error {
        Error::InvalidModel { at, reason } => {
            return PrecompileError::with_diagnostic(&ISemantics::InvalidModel {}, format_args!("{at}: {reason}"));
        }
        Error::InvalidMapping { at, reason } => {
            return PrecompileError::with_diagnostic(&ISemantics::InvalidMapping {}, format_args!("{at}: {reason}"));
        }
        Error::InvalidQuery { offset, .. } => {
            PrecompileRevert::new(&ISemantics::InvalidQuery { offset: U256::from(*offset) })
        }
        Error::InvalidUnit { .. } => PrecompileRevert::new(&ISemantics::InvalidUnit {}),
        Error::MalformedPayload { offset, .. } => {
            PrecompileRevert::new(&ISemantics::MalformedPayload { offset: U256::from(*offset) })
        }
        Error::InvalidValue { .. } => PrecompileRevert::new(&ISemantics::MalformedPayload { offset: U256::ZERO }),
        Error::Incommensurable { .. } => PrecompileRevert::new(&ISemantics::Incommensurable {}),
        Error::OutOfRange { property, .. } => PrecompileRevert::new(&ISemantics::OutOfRange { property: *property }),
        // The limits share one code. Telling them apart by `what` would make its wording part of consensus.
        Error::LimitExceeded { limit, .. } | Error::OutsideMask { bits: limit, .. } => {
            PrecompileRevert::new(&IPrecompile::LimitExceeded { limit: Limit::Semantics, maximum: U256::from(*limit) })
        }
        Error::TimeNotFound => PrecompileRevert::new(&ISemantics::TimeNotFound {}),
        Error::TimeTooOld { time_ms, tolerance_seconds } => {
            PrecompileRevert::new(&ISemantics::TimeTooOld { timeMs: *time_ms, toleranceSeconds: *tolerance_seconds })
        }
        Error::TimeAhead { tolerance_seconds, .. } => {
            let maximum = U256::from(tolerance_seconds.saturating_mul(1_000));
            PrecompileRevert::new(&IPrecompile::LimitExceeded { limit: Limit::ClockSkewMs, maximum })
        }
        Error::Inexact => return PrecompileError::custom(&ISemantics::Inexact {}),
        Error::NoValue => return crate::error::no_value(),
        Error::OutOfWork => return PrecompileError::OutOfGas,
    };
    PrecompileError::Revert(revert.with_diagnostic(error))
}

pub(super) fn unknown_model(model: B256) -> PrecompileError {
    PrecompileError::custom(&ISemantics::UnknownModel { model })
}

pub(super) fn unknown_mapping(mapping: B256) -> PrecompileError {
    PrecompileError::custom(&ISemantics::UnknownMapping { mappingId: mapping })
}
