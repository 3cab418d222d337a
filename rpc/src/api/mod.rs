//! The building blocks of all methods: shared state and registration. This module does not depend on any method.
mod chain;
mod registration;

pub(crate) use chain::{Api, Json, json, json_bytes, not_found};
pub(crate) use registration::{
    Cost, Inline, Method, Module, asynchronous, heavy, heavy_unless_quick, light, state, subscription,
};
