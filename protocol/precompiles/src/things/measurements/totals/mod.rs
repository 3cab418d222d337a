//! Totals: the measurements whose outcome is a weighted increase for each meter. `docs/specification/totals.md`
//! specifies them.
//!
//! They share the stages, deadlines, holds and statements of all measurements. The rules for counters are in
//! [`pervade_semantics::counter`], and this module stores what those need.
mod definitions;
mod functions;
mod metering;
mod window;

pub(super) use functions::call;
pub(super) use metering::Metering;

use crate::things::{Result, custom};
use pervade_contracts::ITotals::{InvalidTotal, TotalFault};

pub(super) fn require(holds: bool, fault: TotalFault) -> Result<()> {
    if holds { Ok(()) } else { Err(custom(&InvalidTotal { fault })) }
}
