//! The ways in which a precompile call can fail.
use alloy_primitives::{Address, Bytes, U256, ruint::UintTryFrom};
use alloy_sol_types::SolError;
use pervade_contracts::{
    IPrecompile::{self, Limit},
    explain_revert,
};
use std::{error::Error, fmt};

/// The reason why a precompile call failed.
#[derive(Debug, thiserror::Error)]
pub enum PrecompileError {
    /// The call reverts. Its changes are undone and the caller keeps the unused gas.
    #[error("reverted: {0}")]
    Revert(PrecompileRevert),
    /// The call ran out of gas.
    #[error("out of gas")]
    OutOfGas,
    /// The host failed to read the state. Precompiles pass this error back to the host unchanged.
    #[error(transparent)]
    State(Box<dyn Error + Send + Sync>),
}

/// The revert data of a call, with an optional explanation that stays off chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrecompileRevert {
    /// The ABI-encoded error. Contracts can read it, so it is part of consensus.
    pub data: Bytes,
    /// Details for a human reader, such as the path of an invalid member in a document.
    ///
    /// The node shows them in RPC error messages. They must never influence revert data, logs, state or gas.
    pub diagnostic: Option<String>,
}

impl PrecompileRevert {
    /// Encodes an error that one of the interfaces declares.
    pub fn new<E: SolError>(error: &E) -> Self {
        let data = Bytes::from(error.abi_encode());
        debug_assert!(explain_revert(&data).is_some(), "{} is not declared in the interfaces", E::SIGNATURE);
        Self { data, diagnostic: None }
    }

    /// Attaches an off-chain diagnostic.
    #[must_use]
    pub fn with_diagnostic(self, diagnostic: impl fmt::Display) -> Self {
        Self { diagnostic: Some(diagnostic.to_string()), ..self }
    }
}

/// Shows the error's message, followed by the diagnostic.
impl fmt::Display for PrecompileRevert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&explain_revert(&self.data).unwrap_or_else(|| self.data.to_string()))?;
        self.diagnostic.as_ref().map_or(Ok(()), |diagnostic| write!(f, " Details: {diagnostic}"))
    }
}

impl PrecompileError {
    /// Reverts with an error that one of the interfaces declares.
    pub fn custom<E: SolError>(error: &E) -> Self {
        Self::Revert(PrecompileRevert::new(error))
    }

    /// Reverts with a declared error and an off-chain [diagnostic](PrecompileRevert::diagnostic).
    pub fn with_diagnostic<E: SolError>(error: &E, diagnostic: impl fmt::Display) -> Self {
        Self::Revert(PrecompileRevert::new(error).with_diagnostic(diagnostic))
    }

    /// Reverts with `InternalError`, for a condition that cannot occur in a valid state.
    pub fn internal(diagnostic: impl fmt::Display) -> Self {
        Self::with_diagnostic(&IPrecompile::InternalError {}, diagnostic)
    }
}

/// Returns a `LimitExceeded` revert.
pub(crate) fn limit_exceeded<T>(limit: Limit, maximum: T) -> PrecompileError
where
    U256: UintTryFrom<T>,
{
    PrecompileError::custom(&IPrecompile::LimitExceeded { limit, maximum: U256::saturating_from(maximum) })
}

/// Reverts with `LimitExceeded` if `count` is greater than `maximum`.
pub(crate) fn check_limit(limit: Limit, count: usize, maximum: usize) -> Result<(), PrecompileError> {
    if count > maximum { Err(limit_exceeded(limit, maximum)) } else { Ok(()) }
}

/// Reverts with `LengthMismatch` unless two array arguments have the same length.
pub(crate) fn check_same_length(first: usize, second: usize) -> Result<(), PrecompileError> {
    if first == second {
        return Ok(());
    }
    Err(PrecompileError::custom(&IPrecompile::LengthMismatch { first: U256::from(first), second: U256::from(second) }))
}

/// Returns a `NotAuthorized` revert for an account.
pub(crate) fn not_authorized(caller: Address) -> PrecompileError {
    PrecompileError::custom(&IPrecompile::NotAuthorized { caller })
}

/// Returns a `NoValue` revert.
pub(crate) fn no_value() -> PrecompileError {
    PrecompileError::custom(&IPrecompile::NoValue {})
}
