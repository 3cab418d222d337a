//! Translates the type notation of `methods.txt` and `types.txt` to JSON Schema, and back.
//!
//! ```text
//!  type    = term ( "|" term )*
//!  term    = "any" | "bool" | "int" | "null" | "number" | "object" | "string"  a JSON type
//!          | Name                                                              a derived type, or one from types.txt
//!          | "literal"                                                         exactly this string
//!          | /pattern/                                                         a matching string; extends to the last slash
//!          | [ type ]  | [ type ; max ]                                        an array, with an optional maximum length
//!          | { fields }                                                        an object; "..." allows further fields
//!  fields  = name: type, name?: type, ...                                      "?" marks an optional field
//! ```
use serde_json::{Map, Value, json};

/// A parameter, a result or an object field.
#[derive(Debug, PartialEq)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) is_required: bool,
    pub(super) schema: Value,
}

/// An error message about the reference sources. A parse error includes the remaining input.
pub type Fault = String;

/// A recursive-descent parser that holds the remaining input.
pub(super) struct NotationParser<'a>(&'a str);

impl<'a> NotationParser<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self(text.trim())
    }

    /// Parses a field list up to `end`. The flag is `true` if it ends in `...`, which allows further fields.
    pub(super) fn fields(&mut self, end: &str) -> Result<(Vec<Field>, bool), Fault> {
        let mut fields = Vec::new();
        loop {
            if self.consume(end) {
                return Ok((fields, false));
            }
            if self.consume("...") {
                self.expect(end)?;
                return Ok((fields, true));
            }
            fields.push(self.field()?);
            if !self.consume(",") {
                self.expect(end)?;
                return Ok((fields, false));
            }
        }
    }

    /// Parses `name: type` or `name?: type`.
    pub(super) fn field(&mut self) -> Result<Field, Fault> {
        let name = self.name()?.to_owned();
        let is_required = !self.consume("?");
        self.expect(":")?;
        Ok(Field { name, is_required, schema: self.schema()? })
    }

    /// Parses a type.
    pub(super) fn schema(&mut self) -> Result<Value, Fault> {
        let mut all = vec![self.term()?];
        while self.consume("|") {
            all.push(self.term()?);
        }
        let literals: Option<Vec<&Value>> = all.iter().map(|term| term.get("const")).collect();
        Ok(match (literals, all.len()) {
            (Some(literals), _) => json!({ "enum": literals }),
            (None, 1) => all.remove(0),
            (None, _) => json!({ "oneOf": all }),
        })
    }

    /// Parses a name of letters, digits and underscores.
    pub(super) fn name(&mut self) -> Result<&'a str, Fault> {
        let end = self.0.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(self.0.len());
        let (name, rest) = self.0.split_at(end);
        if name.is_empty() {
            return Err(self.fault("a name"));
        }
        self.0 = rest.trim_start();
        Ok(name)
    }

    /// Checks that no input remains.
    pub(super) fn end(&self) -> Result<(), Fault> {
        if self.0.is_empty() { Ok(()) } else { Err(self.fault("the end")) }
    }

    pub(super) fn expect(&mut self, expected: &str) -> Result<(), Fault> {
        if self.consume(expected) { Ok(()) } else { Err(self.fault(&format!("`{expected}`"))) }
    }

    fn term(&mut self) -> Result<Value, Fault> {
        if self.consume("{") {
            let (fields, is_open) = self.fields("}")?;
            return Ok(object(&fields, is_open));
        }
        if self.consume("[") {
            let mut list = json!({ "type": "array", "items": self.schema()? });
            if self.consume(";") {
                let max_items: u64 = self.name()?.parse().map_err(|_| self.fault("a number before"))?;
                list["maxItems"] = max_items.into();
            }
            self.expect("]")?;
            return Ok(list);
        }
        if self.consume("\"") {
            let (literal, rest) = self.0.split_once('"').ok_or_else(|| self.fault("a closing quote"))?;
            self.0 = rest.trim_start();
            return Ok(json!({ "const": literal }));
        }
        if self.consume("/") {
            let (pattern, rest) = self.0.rsplit_once('/').ok_or_else(|| self.fault("a closing `/`"))?;
            self.0 = rest.trim_start();
            return Ok(json!({ "type": "string", "pattern": pattern }));
        }
        Ok(match self.name()? {
            "any" => json!({}),
            "bool" => json!({ "type": "boolean" }),
            "int" => json!({ "type": "integer" }),
            "string" => json!({ "type": "string" }),
            own @ ("null" | "number" | "object") => json!({ "type": own }),
            name => json!({ "$ref": format!("#/components/schemas/{name}") }),
        })
    }

    fn consume(&mut self, expected: &str) -> bool {
        self.0.strip_prefix(expected).map(|rest| self.0 = rest.trim_start()).is_some()
    }

    fn fault(&self, expected: &str) -> Fault {
        format!("expected {expected} at `{}`", self.0)
    }
}

fn object(fields: &[Field], is_open: bool) -> Value {
    let properties: Map<_, _> = fields.iter().map(|field| (field.name.clone(), field.schema.clone())).collect();
    let required: Vec<_> = fields.iter().filter(|field| field.is_required).map(|field| &field.name).collect();
    let mut schema = json!({ "type": "object", "properties": properties });
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    if !is_open {
        schema["additionalProperties"] = false.into();
    }
    schema
}

/// Formats a schema in the notation. A tuple is written as `[type, type]`.
pub(super) fn format_schema(schema: &Value) -> String {
    let list = |key: &str, show: &dyn Fn(&Value) -> String| {
        schema[key].as_array().map(|terms| terms.iter().map(show).collect::<Vec<_>>().join(" | "))
    };
    // schemars uses `allOf` only to wrap a single reference.
    ["oneOf", "anyOf", "allOf"]
        .into_iter()
        .find_map(|key| list(key, &format_schema))
        .or_else(|| list("enum", &Value::to_string))
        .or_else(|| schema.get("const").map(Value::to_string))
        .or_else(|| schema["$ref"].as_str()?.rsplit('/').next().map(str::to_owned))
        .or_else(|| schema["pattern"].as_str().map(|pattern| format!("/{pattern}/")))
        .or_else(|| list("type", &|kind: &Value| format_type(kind, schema)))
        .unwrap_or_else(|| format_type(&schema["type"], schema))
}

/// Formats one of the JSON types that a schema allows.
fn format_type(kind: &Value, schema: &Value) -> String {
    match (kind.as_str().unwrap_or("any"), schema["properties"].as_object()) {
        ("boolean", _) => "bool".to_owned(),
        ("integer", _) => "int".to_owned(),
        ("array", _) => match (&schema["items"], schema.get("maxItems")) {
            (Value::Array(items), _) => format!("[{}]", items.iter().map(format_schema).collect::<Vec<_>>().join(", ")),
            (item, Some(max)) => format!("[{}; {max}]", format_schema(item)),
            (item, None) => format!("[{}]", format_schema(item)),
        },
        ("object", Some(properties)) => {
            let fields = properties.iter().map(|(name, field)| {
                let is_required = schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
                format!("{name}{}: {}", if is_required { "" } else { "?" }, format_schema(field))
            });
            let more = schema.get("additionalProperties").is_none().then(|| "...".to_owned());
            format!("{{{}}}", fields.chain(more).collect::<Vec<_>>().join(", "))
        }
        (name, _) => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(text: &str) -> Result<Value, Fault> {
        let mut parser = NotationParser::new(text);
        let schema = parser.schema()?;
        parser.end()?;
        Ok(schema)
    }

    #[test]
    fn translates_types_to_json_schema() {
        let named = json!({ "$ref": "#/components/schemas/Hash" });
        for (text, expected) in [
            ("any", json!({})),
            ("Hash", named.clone()),
            ("Hash | null", json!({ "oneOf": [named, { "type": "null" }] })),
            (r#""a" | "b""#, json!({ "enum": ["a", "b"] })),
            ("/^0x(a|/)$/", json!({ "type": "string", "pattern": "^0x(a|/)$" })),
            ("[int; 3]", json!({ "type": "array", "items": { "type": "integer" }, "maxItems": 3 })),
            (
                "{ a: bool, b?: string, ... }",
                json!({
                    "type": "object", "required": ["a"],
                    "properties": { "a": { "type": "boolean" }, "b": { "type": "string" } },
                }),
            ),
            ("{}", json!({ "type": "object", "properties": {}, "additionalProperties": false })),
        ] {
            assert_eq!(schema(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn formatting_reverses_parsing() {
        for text in ["any", "[Hash | null]", r#""a" | "b""#, "/^a$/", "{a: [int; 3]}", "{a: bool, b?: object, ...}"] {
            assert_eq!(format_schema(&schema(text).unwrap()), text);
        }
    }

    #[test]
    fn derived_schemas_distinguish_absent_and_null_fields() {
        assert_eq!(
            format_schema(&crate::reference::derived::schemas()["ThingSummary"]),
            "{fleet?: Hash, id: string, latest: ObservationEntry | null, owner: Address, thing: Hash, \
             title: string | null, ...}"
        );
    }

    #[test]
    fn errors_name_expected_token_and_position() {
        assert_eq!(schema("[Hash | ]").unwrap_err(), "expected a name at `]`");
        assert_eq!(schema("{a Hash}").unwrap_err(), "expected `:` at `Hash}`");
        assert_eq!(schema("Hash Hash").unwrap_err(), "expected the end at `Hash`");
        assert_eq!(schema("\"a").unwrap_err(), "expected a closing quote at `a`");
    }
}
