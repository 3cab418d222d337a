//! The `debug` namespace, which serves execution traces and raw encodings. It is expensive, so it is disabled by
//! default.
mod accounts;
mod raw;
mod trace;

use crate::api::Module;
use jsonrpsee::server::RegisterMethodError;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    accounts::register(module)?;
    raw::register(module)?;
    trace::register(module)
}
