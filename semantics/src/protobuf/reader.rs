//! From bytes to values, by a schema.
use super::schema::{Field, Kind, Label, Schema};
use crate::{
    error::Error,
    json::Value,
    limits::DEPTH_MAX,
    meter::{Work, prices},
    number::{Decimal, float32, float64},
};
use std::collections::BTreeMap;

/// Reads a message of the schema's root.
///
/// # Errors
/// [`Error::MalformedPayload`] with the byte where it leaves the encoding or the schema; [`Error::LimitExceeded`] for nesting and for
/// steps: a message, and each field that has its default, is one.
pub(crate) fn parse(schema: &Schema, bytes: &[u8], work: &mut Work<'_>) -> Result<Value, Error> {
    let mut reader = Reader { schema, bytes, at: 0, end: bytes.len() };
    reader.message(schema.root, 0, work)
}

struct Reader<'a> {
    schema: &'a Schema,
    bytes: &'a [u8],
    at: usize,
    /// Of the innermost message.
    end: usize,
}

/// A value as it is on the wire.
enum Wire {
    Number(u64),
    /// Up to this byte.
    Length(usize),
}

impl Reader<'_> {
    fn message(&mut self, message: usize, depth: usize, work: &mut Work<'_>) -> Result<Value, Error> {
        if depth >= DEPTH_MAX {
            return Err(Error::limit("nested values", DEPTH_MAX));
        }
        work.step()?;
        let schema = self.schema;
        let message = schema.messages.get(message).ok_or(Error::NoValue)?;
        work.spend(prices::MESSAGE, 1)?;
        work.spend(prices::SCAN_ENTRY, message.fields.len())?;
        let mut members = BTreeMap::new();
        while self.at < self.end {
            let (number, wire_type) = self.tag()?;
            let field = message.fields.get(&number);
            let at = self.at;
            let wire = self.wire(wire_type)?;
            let Some(field) = field else {
                if let Wire::Length(end) = wire {
                    self.at = end;
                }
                continue;
            };
            self.field(field, wire, &mut members, depth, work).map_err(|error| match error {
                Error::NoValue => Error::payload(at, "a field is not of its type"),
                other => other,
            })?;
        }
        for field in message.fields.values().filter(|field| !members.contains_key(&field.name)).collect::<Vec<_>>() {
            if let Some(value) = self.default(field) {
                work.step()?;
                members.insert(field.name.clone(), value);
            }
        }
        Ok(Value::Object(members))
    }

    fn field(
        &mut self,
        field: &Field,
        wire: Wire,
        members: &mut BTreeMap<String, Value>,
        depth: usize,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        match field.label {
            Label::Implicit | Label::Optional => {
                // Of a field that stands twice the last one counts.
                let value = self.value(field.kind, wire, depth, work)?;
                members.insert(field.name.clone(), value);
            }
            Label::Repeated => {
                let packed = !matches!(field.kind, Kind::Text | Kind::Bytes | Kind::Message(_));
                let mut found = Vec::new();
                match wire {
                    Wire::Length(end) if packed => {
                        while self.at < end {
                            let wire = self.wire(wire_type(field.kind))?;
                            found.push(self.value(field.kind, wire, depth, work)?);
                        }
                        if self.at != end {
                            return Err(Error::NoValue);
                        }
                    }
                    wire => found.push(self.value(field.kind, wire, depth, work)?),
                }
                match members.entry(field.name.clone()).or_insert_with(|| Value::Array(Vec::new())) {
                    Value::Array(list) => list.extend(found),
                    _ => return Err(Error::NoValue),
                }
            }
            Label::Map(key) => {
                let Wire::Length(end) = wire else { return Err(Error::NoValue) };
                let (name, value) = self.entry((key, field.kind), end, depth, work)?;
                match members.entry(field.name.clone()).or_insert_with(|| Value::Object(BTreeMap::new())) {
                    Value::Object(map) => map.insert(name, value),
                    _ => return Err(Error::NoValue),
                };
            }
        }
        Ok(())
    }

    /// A message of a key and a value.
    fn entry(
        &mut self,
        kinds: (Kind, Kind),
        end: usize,
        depth: usize,
        work: &mut Work<'_>,
    ) -> Result<(String, Value), Error> {
        let outer = std::mem::replace(&mut self.end, end);
        let (mut name, mut value) = (None, None);
        while self.at < end {
            let (number, wire_type) = self.tag()?;
            match (number, self.wire(wire_type)?) {
                (1, wire) => name = Some(self.value(kinds.0, wire, depth, work)?),
                (2, wire) => value = Some(self.value(kinds.1, wire, depth, work)?),
                (_, Wire::Length(end)) => self.at = end,
                (_, Wire::Number(_)) => {}
            }
        }
        self.end = outer;
        let name = name.or_else(|| self.default_of(kinds.0)).ok_or(Error::NoValue)?;
        let name = match name {
            Value::Text(text) => text,
            Value::Number(number) => number.to_string(),
            Value::Bool(truth) => truth.to_string(),
            _ => return Err(Error::NoValue),
        };
        Ok((name, value.or_else(|| self.default_of(kinds.1)).unwrap_or(Value::Null)))
    }

    fn value(&mut self, kind: Kind, wire: Wire, depth: usize, work: &mut Work<'_>) -> Result<Value, Error> {
        let signed = |number: u64| i64::from_ne_bytes(number.to_ne_bytes());
        // Numbers of 32 bits are cut to them, as the format says.
        let low = |number: u64| u32::try_from(number & u64::from(u32::MAX)).unwrap_or_default();
        let low_signed = |number: u64| i64::from(i32::from_ne_bytes(low(number).to_ne_bytes()));
        let zigzag = |number: u64| signed(number >> 1) ^ signed(number & 1).wrapping_neg();
        let float = |number: Option<Decimal>| number.map_or(Value::Null, Value::Number);
        Ok(match (kind, wire) {
            (Kind::Int32 | Kind::Sfixed32, Wire::Number(number)) => Value::Number(low_signed(number).into()),
            (Kind::Int64 | Kind::Sfixed64, Wire::Number(number)) => Value::Number(signed(number).into()),
            (Kind::Uint32 | Kind::Fixed32, Wire::Number(number)) => Value::Number(u64::from(low(number)).into()),
            (Kind::Uint64 | Kind::Fixed64, Wire::Number(number)) => Value::Number(number.into()),
            (Kind::Sint32, Wire::Number(number)) => Value::Number(zigzag(u64::from(low(number))).into()),
            (Kind::Sint64, Wire::Number(number)) => Value::Number(zigzag(number).into()),
            (Kind::Bool, Wire::Number(number)) => Value::Bool(number != 0),
            (Kind::Float, Wire::Number(number)) => float(float32(low(number))?),
            (Kind::Double, Wire::Number(number)) => float(float64(number)?),
            (Kind::Enum(position), Wire::Number(number)) => {
                let number = i32::from_ne_bytes(low(number).to_ne_bytes());
                let name = self.schema.enums.get(position).and_then(|names| names.get(&number));
                name.map_or_else(|| Value::Number(number.into()), |name| Value::Text(name.clone()))
            }
            (Kind::Text, Wire::Length(end)) => {
                let text = std::str::from_utf8(self.run(end)).map_err(|_| Error::NoValue)?.to_owned();
                Value::Text(text)
            }
            (Kind::Bytes, Wire::Length(end)) => Value::Bytes(self.run(end).to_vec()),
            (Kind::Message(message), Wire::Length(end)) => {
                let outer = std::mem::replace(&mut self.end, end);
                let value = self.message(message, depth.saturating_add(1), work)?;
                self.end = outer;
                value
            }
            _ => return Err(Error::NoValue),
        })
    }

    /// What stands for a field that is not there.
    fn default(&self, field: &Field) -> Option<Value> {
        match field.label {
            Label::Implicit => self.default_of(field.kind),
            Label::Repeated => Some(Value::Array(Vec::new())),
            Label::Map(_) => Some(Value::Object(BTreeMap::new())),
            Label::Optional => None,
        }
    }

    fn default_of(&self, kind: Kind) -> Option<Value> {
        match kind {
            Kind::Text => Some(Value::Text(String::new())),
            Kind::Bytes => Some(Value::Bytes(Vec::new())),
            Kind::Bool => Some(Value::Bool(false)),
            Kind::Message(_) => None,
            Kind::Enum(position) => {
                let name = self.schema.enums.get(position).and_then(|names| names.get(&0));
                Some(name.map_or_else(|| Value::Number(0.into()), |name| Value::Text(name.clone())))
            }
            _ => Some(Value::Number(0.into())),
        }
    }

    /// Number of a field, and how its value is written.
    fn tag(&mut self) -> Result<(u32, u64), Error> {
        let at = self.at;
        let tag = self.varint()?;
        let number = u32::try_from(tag >> 3).ok().filter(|number| *number > 0);
        Ok((number.ok_or(Error::payload(at, "a field has a number from 1"))?, tag & 7))
    }

    fn wire(&mut self, wire_type: u64) -> Result<Wire, Error> {
        let at = self.at;
        let mut fixed = |width: usize| {
            let end = self.at.saturating_add(width);
            let bytes = self.bytes.get(self.at..end).filter(|_| end <= self.end);
            let bytes = bytes.ok_or(Error::payload(at, "the payload ends early"))?;
            self.at = end;
            Ok(Wire::Number(bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))))
        };
        match wire_type {
            0 => self.varint().map(Wire::Number),
            1 => fixed(8),
            5 => fixed(4),
            2 => {
                let length = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
                let end = self.at.saturating_add(length);
                if end > self.end {
                    return Err(Error::payload(at, "a length beyond the end of the message"));
                }
                Ok(Wire::Length(end))
            }
            _ => Err(Error::payload(at, "a group, or an unknown kind of value")),
        }
    }

    fn varint(&mut self) -> Result<u64, Error> {
        let start = self.at;
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.bytes.get(self.at).filter(|_| self.at < self.end);
            let byte = *byte.ok_or(Error::payload(self.at, "the payload ends early"))?;
            self.at = self.at.saturating_add(1);
            number |= u64::from(byte & 0x7f).checked_shl(shift).unwrap_or(0);
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Error::payload(start, "a number of more than ten bytes"))
    }

    /// The bytes up to `end`.
    fn run(&mut self, end: usize) -> &[u8] {
        let start = std::mem::replace(&mut self.at, end);
        self.bytes.get(start..end).unwrap_or_default()
    }
}

fn wire_type(kind: Kind) -> u64 {
    match kind {
        Kind::Fixed64 | Kind::Sfixed64 | Kind::Double => 1,
        Kind::Fixed32 | Kind::Sfixed32 | Kind::Float => 5,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{json::write, meter::Counter};

    const SCHEMA: &str = r#"
        syntax = "proto3"; // a comment
        package example.v1;
        message Reading {
            uint32 id = 1;
            sint32 t = 2 [deprecated = true];
            repeated float x = 3;
            optional bool on = 4;
            State state = 5;
            map<string, Inner> by_name = 6;
            oneof either { int32 a = 7; string b = 8; }
            Inner inner = 9;
            bytes raw = 10;
            int64 wide = 11;
            message Inner { double v = 1; }
            enum State { OFF = 0; ON = 1; }
            reserved 12 to 15;
        }"#;

    fn shown(schema: &str, hex: &str) -> String {
        let schema = match Schema::parse(schema, None) {
            Ok(schema) => schema,
            Err(reason) => return reason,
        };
        match parse(&schema, &hex::decode(hex.replace(' ', "")).unwrap(), &mut Work::new(&mut Counter::default())) {
            Ok(value) => write(&value),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn fields_are_read_by_their_types() {
        let all = "08 07 10 2b 1a08 0000ac41 0000803f 1d 00000040 20 01 28 01 3207 0a0161 1202 0a00";
        assert!(shown(SCHEMA, all).contains("a field is not of its type"), "{}", shown(SCHEMA, all));
        let all = "08 07 10 2b 1a08 0000ac41 0000803f 1d 00000040 20 01 28 01 320e 0a0161 1209 09 0000000000003540 42 0178 58 fbffffffffffffffff01 f80105";
        let expected = concat!(
            r#"{"b":"x","by_name":{"a":{"v":21}},"id":7,"on":true,"raw":"","state":"ON","t":-22,"#,
            r#""wide":-5,"x":[21.5,1,2]}"#
        );
        assert_eq!(shown(SCHEMA, all), expected);
        assert_eq!(shown(SCHEMA, ""), r#"{"by_name":{},"id":0,"raw":"","state":"OFF","t":0,"wide":0,"x":[]}"#);
    }

    #[test]
    fn what_is_not_well_formed_is_refused() {
        for (hex, reason) in [
            ("08", "byte 1: the payload ends early"),
            ("0a05 01", "byte 1: a length beyond the end"),
            ("00", "byte 0: a field has a number"),
            ("0b", "byte 1: a group"),
            ("08 ffffffffffffffffffff01", "byte 1: a number of more than ten bytes"),
            ("1a03 000000", "byte 2: the payload ends early"),
            ("4201ff", "byte 1: a field is not of its type"),
        ] {
            assert!(shown(SCHEMA, hex).contains(reason), "{hex}: {}", shown(SCHEMA, hex));
        }
    }

    #[test]
    fn mistakes_in_schemas_are_told() {
        for (schema, reason) in [
            ("", "there is no message"),
            ("message A { uint32 a = 1 }", "\";\" must stand here"),
            ("message A { what a = 1; }", "there is no type what"),
            ("message A { int32 a = 0; }", "a number from 1"),
            ("message A { int32 a = 1; int32 b = 1; }", "stands twice"),
            ("message A { int32 a = 1;", "not closed"),
            ("syntax = 3; rpc", "a message or an enum"),
            ("message A { map<float, int32> a = 1; }", "keys of maps"),
        ] {
            assert!(shown(schema, "").contains(reason), "{schema}: {}", shown(schema, ""));
        }
        let fields = |count: usize| {
            let fields: String = (1..=count).map(|n| format!("int32 f{n} = {n};")).collect();
            Schema::parse(&format!("message A {{ {fields} }}"), None)
        };
        assert!(fields(crate::limits::PROTOBUF_FIELDS_MAX).is_ok());
        assert!(fields(crate::limits::PROTOBUF_FIELDS_MAX + 1).is_err());
    }

    #[test]
    fn a_message_inside_itself_is_bounded() {
        let schema = "message A { A a = 1; }";
        let nested = |depth: usize| {
            (0..depth).fold(Vec::new(), |inner: Vec<u8>, _| [vec![0x0a, inner.len() as u8], inner].concat())
        };
        assert!(shown(schema, &hex::encode(nested(DEPTH_MAX - 1))).starts_with('{'));
        assert!(shown(schema, &hex::encode(nested(DEPTH_MAX))).contains("nested"));
    }
}
