//! Mutation operators that make a valid JSON document invalid.
use serde_json::{Map, Value, json};

/// A mutated document.
pub struct Mutant {
    /// A description of the mutation.
    pub name: String,
    /// The name of the mutated field, which the error must mention.
    pub field: String,
    /// The serialized document.
    pub text: String,
}

/// Returns values that are invalid for every field, whatever its type.
fn impossible_values() -> Vec<(&'static str, Value)> {
    vec![
        ("an object", json!({"unexpected": 1})),
        ("a list", json!([[["nested"]]])),
        ("a non-hex string", json!("zz")),
        ("a negative number", json!(-1)),
        ("a fraction", json!(1.5)),
        ("too many digits", json!(format!("0x{}", "f".repeat(65)))),
    ]
}

/// Replaces each scalar whose path satisfies `wanted` with each impossible value.
pub fn wrong_values(document: &Value, wanted: impl Fn(&str) -> bool) -> Vec<Mutant> {
    let mut paths = Vec::new();
    scalars(document, String::new(), &mut paths);
    let mut mutants = Vec::new();
    for path in paths.into_iter().filter(|path| wanted(path)) {
        for (what, value) in impossible_values() {
            let mut changed = document.clone();
            *changed.pointer_mut(&path).expect("a path of the document") = value;
            mutants.push(Mutant {
                name: format!("{path} is {what}"),
                field: last_name(&path),
                text: changed.to_string(),
            });
        }
    }
    mutants
}

/// Removes each of the given fields in turn.
pub fn missing_fields(document: &Value, pointers: &[&str]) -> Vec<Mutant> {
    let without = |pointer: &&str| {
        let (parent, key) = pointer.rsplit_once('/').expect("a JSON pointer");
        let mut changed = document.clone();
        let object = changed.pointer_mut(parent).and_then(Value::as_object_mut).expect("an object");
        object.remove(key).unwrap_or_else(|| panic!("{pointer} is not in the valid document"));
        Mutant { name: format!("{pointer} is missing"), field: key.to_owned(), text: changed.to_string() }
    };
    pointers.iter().map(without).collect()
}

/// Returns inputs that are not valid JSON, or not a JSON object.
pub fn broken_texts(valid: &str) -> Vec<(String, Vec<u8>)> {
    let bytes = valid.as_bytes();
    let mut texts: Vec<(String, Vec<u8>)> = (1..10)
        .map(|tenth| (format!("truncated after {tenth} tenths"), bytes[..bytes.len() * tenth / 10].to_vec()))
        .collect();
    let mut add = |name: &str, bytes: Vec<u8>| texts.push((name.to_owned(), bytes));
    add("empty", Vec::new());
    add("only spaces", b"  \n ".to_vec());
    add("a list", b"[]".to_vec());
    add("null", b"null".to_vec());
    add("a number", b"7".to_vec());
    add("binary", (0..=255).collect());
    add("invalid UTF-8 in a string", b"{\"config\": \"\xff\xfe\"}".to_vec());
    add("UTF-16", valid.encode_utf16().flat_map(u16::to_le_bytes).collect());
    add("ten thousand open brackets", vec![b'['; 10_000]);
    add("ten thousand open objects", b"{\"a\":".repeat(10_000));
    add("trailing garbage", [bytes, b" x"].concat());
    add("a trailing comma", valid.replacen('}', ",}", 1).into_bytes());
    texts
}

fn scalars(value: &Value, path: String, found: &mut Vec<String>) {
    let escape = |key: &str| key.replace('~', "~0").replace('/', "~1");
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, value)| scalars(value, format!("{path}/{}", escape(key)), found))
        }
        Value::Array(items) => {
            items.iter().enumerate().for_each(|(i, value)| scalars(value, format!("{path}/{i}"), found))
        }
        _ => found.push(path),
    }
}

fn last_name(path: &str) -> String {
    path.rsplit('/').find(|part| part.parse::<u32>().is_err()).unwrap_or_default().to_owned()
}

/// Returns a copy of `object` with an additional field.
pub fn with_field(object: &Value, key: &str, value: Value) -> Value {
    let mut fields: Map<String, Value> = object.as_object().expect("an object").clone();
    fields.insert(key.to_owned(), value);
    Value::Object(fields)
}
