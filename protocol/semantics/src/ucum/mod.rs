//! UCUM units (<https://ucum.org>) with exact conversions.
//!
//! ```text
//!  data/ucum-essence.xml ──build.rs──► rows ──first use──► table: factor and dimensions of each code
//!                                                              │
//!  "mm[Hg]/s" ──parser──► components, looked up in the table ──product──► Unit ──► Conversion: y = x * a + b
//! ```
//!
//! - The full grammar is supported: case-sensitive codes, prefixes, exponents, parentheses, annotations and integer
//!   factors.
//! - `[pi]` is the table's 65-digit decimal. Results are exact where it cancels, as from `deg` to `'`.
//! - Special units with a linear scale (`Cel`, `[degF]`, `[degRe]`) convert exactly. Those defined by a logarithm,
//!   tangent or root (`dB`, `Np`, `[pH]`, `%[slope]`, ...) are valid but cannot be converted.
//! - Arbitrary units such as `[iU]` only convert to the same arbitrary unit.
//! - Where the specification is ambiguous, a leading `/` inverts only the next component, a number may have an
//!   annotation, and special units may not appear in a product with other units, a quotient or a power.
mod parser;
mod spelling;
mod table;
mod unit;

pub(crate) use spelling::from_common_spelling;
pub use unit::{Conversion, Unit, convert};
