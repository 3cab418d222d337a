//! Passes state errors through the precompiles, which do not depend on the storage crate.
use crate::state::StateError;
use pervade_precompiles::PrecompileError;
use pervade_storage::StorageError;
use std::error::Error;

impl From<StateError> for PrecompileError {
    fn from(error: StateError) -> Self {
        Self::State(Box::new(error))
    }
}

/// Recovers the [`StateError`] that a host boxed into a [`PrecompileError`].
pub(crate) fn state_error(error: Box<dyn Error + Send + Sync>) -> StateError {
    match error.downcast::<StateError>() {
        Ok(error) => *error,
        Err(error) => StateError(StorageError::Corrupt { column: "slots", reason: error.to_string() }),
    }
}
