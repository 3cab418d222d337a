//! Tests that data from different devices and contracts is normalized to one model and indexed as an asset history.
mod look_alike;
mod manufacturing;
mod parties;
mod supply_chain;
mod validators;
