//! What every method is built from: the chain it reads, and its registration. Imports no method.
mod chain;
mod registration;

pub(crate) use chain::{Api, Json, json, json_bytes, not_found};
pub(crate) use registration::{Cost, Method, Module, asynchronous, heavy, light, state, subscription};
