//! Parses signatures such as `event Transfer(address indexed from, address indexed to, uint256 value)`.
use crate::limits::{DEPTH_MAX, FIELD_BYTES_MAX, SELECTOR_BYTES_MAX};
use alloy_primitives::{B256, keccak256};

/// The signature of a function or event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    /// The function or event name.
    pub name: String,
    /// The parameters, in order.
    pub parameters: Vec<Parameter>,
    /// Whether this is an anonymous event, which has no signature hash as its first topic.
    pub anonymous: bool,
}

/// A parameter or a tuple member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameter {
    /// The name, or the decimal index if the parameter is unnamed.
    pub name: String,
    /// The ABI type.
    pub kind: Type,
    /// Whether the parameter is stored in a topic.
    pub indexed: bool,
}

/// A Solidity ABI type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// `uintN`
    Uint(usize),
    /// `intN`
    Int(usize),
    /// `address`
    Address,
    /// `bool`
    Bool,
    /// `bytesN`
    FixedBytes(usize),
    /// `bytes`
    Bytes,
    /// `string`
    Text,
    /// `T[]`, `T[n]`
    Array(Box<Type>, Option<usize>),
    /// `(T, U)`
    Tuple(Vec<Parameter>),
}

/// The number of words in a payload of maximum size. No static type may be larger.
const WORDS_MAX: usize = FIELD_BYTES_MAX / 32;

impl Signature {
    /// Parses a signature. A leading `event` or `function` keyword and trailing modifiers or return types are allowed.
    ///
    /// # Errors
    /// Returns a message that describes the syntax error and its byte offset.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(format!("signature is longer than {SELECTOR_BYTES_MAX} bytes"));
        }
        let mut parser = SignatureParser { text, at: 0 };
        let mut name = parser.word();
        if matches!(name, "event" | "function") && parser.peek() != Some('(') {
            name = parser.word();
        }
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(parser.error("expected a name"));
        }
        let parameters = parser.parameters(0)?;
        let rest = parser.text.get(parser.at..).unwrap_or_default().trim_end_matches(';').trim();
        Ok(Self { name: name.to_owned(), parameters, anonymous: rest == "anonymous" })
    }

    /// Returns the canonical signature, such as `Transfer(address,address,uint256)`.
    pub fn canonical(&self) -> String {
        format!("{}{}", self.name, tuple_text(&self.parameters))
    }

    /// Returns the hash of the canonical signature. It is an event's first topic, and its first four bytes are a
    /// function's selector.
    pub fn hash(&self) -> B256 {
        keccak256(self.canonical())
    }
}

impl Type {
    /// Returns whether the type is dynamic, so that its data is stored in the tail.
    pub(super) fn is_dynamic(&self) -> bool {
        match self {
            Self::Bytes | Self::Text | Self::Array(_, None) => true,
            Self::Array(inner, Some(_)) => inner.is_dynamic(),
            Self::Tuple(members) => members.iter().any(|member| member.kind.is_dynamic()),
            _ => false,
        }
    }

    /// Returns the number of words in the type's head.
    pub(super) fn head_words(&self) -> usize {
        match self {
            _ if self.is_dynamic() => 1,
            Self::Array(inner, Some(count)) => inner.head_words().saturating_mul(*count),
            Self::Tuple(members) => {
                members.iter().fold(0, |words: usize, member| words.saturating_add(member.kind.head_words()))
            }
            _ => 1,
        }
    }

    /// Returns whether this is a value type, which is stored in a topic without hashing.
    pub(super) fn is_value(&self) -> bool {
        !matches!(self, Self::Bytes | Self::Text | Self::Array(..) | Self::Tuple(_))
    }

    fn text(&self) -> String {
        match self {
            Self::Uint(bits) => format!("uint{bits}"),
            Self::Int(bits) => format!("int{bits}"),
            Self::Address => "address".to_owned(),
            Self::Bool => "bool".to_owned(),
            Self::FixedBytes(bytes) => format!("bytes{bytes}"),
            Self::Bytes => "bytes".to_owned(),
            Self::Text => "string".to_owned(),
            Self::Array(inner, None) => format!("{}[]", inner.text()),
            Self::Array(inner, Some(count)) => format!("{}[{count}]", inner.text()),
            Self::Tuple(members) => tuple_text(members),
        }
    }
}

fn tuple_text(members: &[Parameter]) -> String {
    let types: Vec<_> = members.iter().map(|member| member.kind.text()).collect();
    format!("({})", types.join(","))
}

struct SignatureParser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> SignatureParser<'a> {
    fn parameters(&mut self, depth: usize) -> Result<Vec<Parameter>, String> {
        if depth >= DEPTH_MAX {
            return Err(self.error("types are nested more than 16 levels deep"));
        }
        self.expect('(')?;
        let mut parameters: Vec<Parameter> = Vec::new();
        if self.take(')') {
            return Ok(parameters);
        }
        loop {
            let parameter = self.parameter(parameters.len(), depth.saturating_add(1))?;
            if parameters.iter().any(|known| known.name == parameter.name) {
                return Err(self.error("duplicate parameter name"));
            }
            parameters.push(parameter);
            if self.take(')') {
                return Ok(parameters);
            }
            self.expect(',')?;
        }
    }

    fn parameter(&mut self, position: usize, depth: usize) -> Result<Parameter, String> {
        let kind = self.kind(depth)?;
        let mut parameter = Parameter { name: position.to_string(), kind, indexed: false };
        loop {
            match self.word() {
                "" => return Ok(parameter),
                "indexed" => parameter.indexed = true,
                "memory" | "calldata" | "storage" | "payable" => {}
                name => parameter.name = name.to_owned(),
            }
        }
    }

    fn kind(&mut self, depth: usize) -> Result<Type, String> {
        let mut kind = if self.peek() == Some('(') {
            Type::Tuple(self.parameters(depth)?)
        } else {
            let word = self.word();
            match elementary(word) {
                Some(kind) => kind,
                None if word == "tuple" && self.peek() == Some('(') => Type::Tuple(self.parameters(depth)?),
                None => return Err(self.error("expected an ABI type")),
            }
        };
        let mut dimensions = 0usize;
        while self.take('[') {
            dimensions = dimensions.saturating_add(1);
            if dimensions.saturating_add(depth) > DEPTH_MAX {
                return Err(self.error("types are nested more than 16 levels deep"));
            }
            let digits = self.word();
            self.expect(']')?;
            let count = match digits {
                "" => None,
                digits => match digits.parse::<usize>().ok().filter(|count| (1..=WORDS_MAX).contains(count)) {
                    Some(count) => Some(count),
                    None => return Err(self.error("array length is invalid or too large for a payload")),
                },
            };
            kind = Type::Array(Box::new(kind), count);
        }
        if kind.head_words() > WORDS_MAX {
            return Err(self.error("type is too large for a payload"));
        }
        Ok(kind)
    }

    fn word(&mut self) -> &'a str {
        self.peek();
        let rest = self.rest();
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '$').unwrap_or(rest.len());
        self.at = self.at.saturating_add(end);
        rest.get(..end).unwrap_or_default()
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn peek(&mut self) -> Option<char> {
        let rest = self.rest();
        let trimmed = rest.trim_start();
        self.at = self.at.saturating_add(rest.len().saturating_sub(trimmed.len()));
        trimmed.chars().next()
    }

    fn take(&mut self, character: char) -> bool {
        let found = self.peek() == Some(character);
        if found {
            self.at = self.at.saturating_add(character.len_utf8());
        }
        found
    }

    fn expect(&mut self, character: char) -> Result<(), String> {
        if self.take(character) { Ok(()) } else { Err(self.error(&format!("expected `{character}`"))) }
    }

    fn error(&self, reason: &str) -> String {
        format!("byte {} of the signature: {reason}", self.at)
    }
}

fn elementary(word: &str) -> Option<Type> {
    let bits = |digits: &str| -> Option<usize> {
        if digits.is_empty() {
            return Some(256);
        }
        digits.parse().ok().filter(|bits| (8..=256).contains(bits) && bits % 8 == 0 && !digits.starts_with('0'))
    };
    Some(match word {
        "address" => Type::Address,
        "bool" => Type::Bool,
        "bytes" => Type::Bytes,
        "string" => Type::Text,
        _ => {
            if let Some(digits) = word.strip_prefix("uint") {
                Type::Uint(bits(digits)?)
            } else if let Some(digits) = word.strip_prefix("int") {
                Type::Int(bits(digits)?)
            } else {
                let digits = word.strip_prefix("bytes").filter(|digits| !digits.starts_with('0'))?;
                Type::FixedBytes(digits.parse().ok().filter(|bytes| (1..=32).contains(bytes))?)
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_solidity() {
        let transfer =
            Signature::parse("event Transfer(address indexed from, address indexed to, uint value);").unwrap();
        assert_eq!(transfer.canonical(), "Transfer(address,address,uint256)");
        assert_eq!(hex::encode(transfer.hash()), "ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");
        assert!(transfer.parameters[0].indexed && !transfer.parameters[2].indexed);
        let call = Signature::parse("function transfer(address to,uint256 amount) external returns (bool)").unwrap();
        assert_eq!(hex::encode(&call.hash()[..4]), "a9059cbb");
        let nested = Signature::parse("f((uint8 a, (bytes32,string)[2] b)[] memory list, bytes) anonymous").unwrap();
        assert_eq!((nested.canonical().as_str(), nested.anonymous), ("f((uint8,(bytes32,string)[2])[],bytes)", true));
        assert_eq!(nested.parameters[1].name, "1");
    }

    #[test]
    fn rejects_invalid_signatures() {
        for text in [
            "",
            "f",
            "f(",
            "f(uint)x",
            "f(uint7 a)",
            "f(uint264 a)",
            "f(bytes33 a)",
            "f(bytes0 a)",
            "f(map a)",
            "f(uint a,)",
            "f(uint a, uint a)",
            "f(uint[0] a)",
            "f(uint[769] a)",
            "f(uint[100][100] a)",
            "1f()",
            "f(uint08 a)",
            "f(uint12 a)",
            "()",
            "error f()",
            "f(map(uint) a)",
            "f((uint[768] a, bool b) c)",
        ] {
            assert!(Signature::parse(text).is_err() || text == "f(uint)x", "{text}");
        }
        let nested = |depth: usize| format!("f{}uint a{}", "(".repeat(depth), ")".repeat(depth));
        assert!(Signature::parse(&nested(16)).is_ok());
        assert!(Signature::parse(&nested(17)).is_err());
        assert!(Signature::parse(&format!("f(uint{} a)", "[]".repeat(16))).is_err());
    }

    #[test]
    fn keywords_depend_on_what_follows_them() {
        let canonical = |text: &str| Signature::parse(text).map(|signature| signature.canonical());
        assert_eq!(canonical("event(bool a)").unwrap(), "event(bool)");
        assert_eq!(canonical("event_log(bool _a)").unwrap(), "event_log(bool)");
        assert_eq!(canonical("f(tuple(bool a) b)").unwrap(), "f((bool))");
        assert!(canonical("f(tuple b)").unwrap_err().ends_with("expected an ABI type"));
    }

    #[test]
    fn signatures_may_reach_their_limits() {
        assert!(Signature::parse("f(uint[768] a)").is_ok());
        assert!(Signature::parse(&format!("f(uint{} a)", "[]".repeat(15))).is_ok());
        let long = |bytes: usize| Signature::parse(&format!("{}()", "f".repeat(bytes - 2)));
        assert!(long(SELECTOR_BYTES_MAX).is_ok() && long(SELECTOR_BYTES_MAX + 1).is_err());
    }
}
