//! Parses amounts of ether.
use alloy_dyn_abi::DynSolType;
use alloy_primitives::U256;

/// Parses an amount with an optional unit into wei.
pub(super) fn amount(text: &str) -> Result<U256, &'static str> {
    let amount = DynSolType::Uint(256).coerce_str(text).ok().and_then(|amount| amount.as_uint());
    amount.map(|(wei, _)| wei).ok_or("expected an amount such as 0.01ether, 5gwei or 100")
}
