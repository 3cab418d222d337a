//! Exact arithmetic expressions for mappings, such as `(raw - 16384) / 32768 * 2`, `bit(flags, 3) == 1` or `if(x > 127,
//! x - 256, x)`.
//!
//! ```text
//!  ||  &&  == != < <= > >=  + -  * / %  unary - !  ^     by rising precedence; ^ is exact for integer exponents
//!  abs floor ceil round trunc min max if default         general functions
//!  degrees                                               degrees and minutes to degrees: 5230.5 becomes 52.508...
//!  ln log10 exp sqrt sin cos atan2, fractional ^         accurate to 60 decimal digits
//!  and or xor shl shr                                    bitwise functions on integers
//!  bit(x, n) bits(x, lowest, count)                      bit extraction
//!  signed(x, width) float(x, width)                      two's complement and IEEE 754 interpretation
//!  date(year, month, day, hour, minute, second)          Unix seconds in UTC
//! ```
//!
//! Comparisons yield 1 or 0, and any nonzero number is true. If a variable has no value, the result has no value,
//! unless the variable is guarded by `default(name, other)` or is in the branch of an `if` that is not taken. Division
//! by zero is [`Error::InvalidValue`].
pub(crate) mod evaluate;
mod parse;

use crate::{error::Error, limits::SELECTOR_BYTES_MAX, meter::Work, number::Rational};
use evaluate::{Values, eval};

/// A parsed expression over named numeric variables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Expression {
    root: ExprNode,
    /// The distinct variable names, in order of first use.
    names: Vec<String>,
    flags: Vec<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum ExprNode {
    Number(Rational),
    /// A variable, as an index into [`Expression::names`].
    Name(usize),
    Negate(Box<ExprNode>),
    Not(Box<ExprNode>),
    Power(Box<ExprNode>, Box<ExprNode>),
    Binary(Operator, Box<ExprNode>, Box<ExprNode>),
    Call(Function, Vec<ExprNode>),
}

impl ExprNode {
    /// Clears the flag of each variable that is used as a quantity. `is_tested` says whether this node is only tested.
    fn clear_quantities(&self, is_tested: bool, flags: &mut [bool]) {
        match self {
            Self::Number(_) => {}
            Self::Name(index) => {
                if let Some(is_flag) = flags.get_mut(*index) {
                    *is_flag &= is_tested;
                }
            }
            Self::Negate(inner) => inner.clear_quantities(false, flags),
            Self::Not(inner) => inner.clear_quantities(true, flags),
            Self::Binary(Operator::Or | Operator::And | Operator::Equal | Operator::NotEqual, left, right) => {
                left.clear_quantities(true, flags);
                right.clear_quantities(true, flags);
            }
            Self::Binary(_, left, right) | Self::Power(left, right) => {
                left.clear_quantities(false, flags);
                right.clear_quantities(false, flags);
            }
            Self::Call(function, arguments) => {
                let returns_argument = matches!(function, Function::If | Function::Default);
                for (index, argument) in arguments.iter().enumerate() {
                    let is_condition = *function == Function::If && index == 0;
                    argument.clear_quantities(is_condition || (is_tested && returns_argument), flags);
                }
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Function {
    Abs,
    Floor,
    Ceil,
    Round,
    Trunc,
    Min,
    Max,
    If,
    Default,
    BitAnd,
    BitOr,
    BitXor,
    ShiftLeft,
    ShiftRight,
    Bit,
    Bits,
    Signed,
    Float,
    Date,
    Ln,
    Log10,
    Exp,
    Sqrt,
    Sin,
    Cos,
    Atan2,
    Degrees,
}

/// The built-in functions: name, function and number of arguments.
const FUNCTIONS: [(&str, Function, usize); 27] = [
    ("abs", Function::Abs, 1),
    ("floor", Function::Floor, 1),
    ("ceil", Function::Ceil, 1),
    ("round", Function::Round, 1),
    ("trunc", Function::Trunc, 1),
    ("min", Function::Min, 2),
    ("max", Function::Max, 2),
    ("if", Function::If, 3),
    ("default", Function::Default, 2),
    ("and", Function::BitAnd, 2),
    ("or", Function::BitOr, 2),
    ("xor", Function::BitXor, 2),
    ("shl", Function::ShiftLeft, 2),
    ("shr", Function::ShiftRight, 2),
    ("bit", Function::Bit, 2),
    ("bits", Function::Bits, 3),
    ("signed", Function::Signed, 2),
    ("float", Function::Float, 2),
    ("date", Function::Date, 6),
    ("ln", Function::Ln, 1),
    ("log10", Function::Log10, 1),
    ("exp", Function::Exp, 1),
    ("sqrt", Function::Sqrt, 1),
    ("sin", Function::Sin, 1),
    ("cos", Function::Cos, 1),
    ("atan2", Function::Atan2, 2),
    ("degrees", Function::Degrees, 1),
];

impl Expression {
    /// Returns the names of the expression's variables.
    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns for each of [`Self::names`] whether the variable is only tested for truth or equality.
    pub(crate) fn flags(&self) -> &[bool] {
        &self.flags
    }

    /// Parses an expression.
    ///
    /// # Errors
    /// Returns a message that describes the syntax error and its byte offset.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(format!("expression is longer than {SELECTOR_BYTES_MAX} bytes"));
        }
        let (root, names) = parse::tree(text)?;
        let mut flags = vec![true; names.len()];
        root.clear_quantities(false, &mut flags);
        Ok(Self { root, names, flags })
    }

    /// Evaluates the expression. Returns `None` if a variable that it needs has no value. `values` must be in the order
    /// of [`Self::names`].
    ///
    /// # Errors
    /// Returns an error if an operand is invalid, such as a zero divisor or a fraction in a bitwise function, if a
    /// limit is exceeded, or if the meter is exhausted.
    pub(crate) fn evaluate(&self, values: Values<'_>, work: &mut Work<'_>) -> Result<Option<Rational>, Error> {
        eval(&self.root, values, work)
    }
}
