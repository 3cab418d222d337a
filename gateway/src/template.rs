//! URI template expansion (RFC 6570, up to level 3) for the forms of Thing Descriptions.
use crate::{error::Failure, limits};
use serde_json::{Map, Value};

/// The expansion rules of an expression, selected by its first character.
struct Operator {
    first: &'static str,
    separator: char,
    named: bool,
    /// Whether a variable with an empty value is still followed by `=`.
    empty_equals: bool,
    reserved: bool,
}

fn operator(prefix: Option<char>) -> Option<(Operator, bool)> {
    let plain =
        |first, separator, named, empty_equals, reserved| Operator { first, separator, named, empty_equals, reserved };
    Some(match prefix? {
        '+' => (plain("", ',', false, false, true), true),
        '#' => (plain("#", ',', false, false, true), true),
        '.' => (plain(".", '.', false, false, false), true),
        '/' => (plain("/", '/', false, false, false), true),
        ';' => (plain(";", ';', true, false, false), true),
        '?' => (plain("?", '&', true, true, false), true),
        '&' => (plain("&", '&', true, true, false), true),
        '=' | ',' | '!' | '@' | '|' => return None,
        _ => (plain("", ',', false, false, false), false),
    })
}

/// Expands a URI template. Undefined variables are omitted.
///
/// # Errors
/// Returns a `Malformed` failure if the template is not a valid level 3 template, a value is not a string, number or
/// boolean, or the result exceeds [`limits::HREF_BYTES_MAX`].
pub(crate) fn expand(template: &str, variables: &Map<String, Value>) -> Result<String, Failure> {
    let mut expanded = String::with_capacity(template.len());
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        expanded.push_str(before);
        let (expression, after) = after.split_once('}').ok_or_else(|| invalid_template(template))?;
        expand_expression(expression, variables, &mut expanded).ok_or_else(|| invalid_template(template))?;
        rest = after;
        if expanded.len() > limits::HREF_BYTES_MAX {
            return Err(Failure::malformed("expanded URL is too long"));
        }
    }
    if rest.contains('}') {
        return Err(invalid_template(template));
    }
    expanded.push_str(rest);
    if expanded.len() > limits::HREF_BYTES_MAX {
        return Err(Failure::malformed("expanded URL is too long"));
    }
    Ok(expanded)
}

fn invalid_template(template: &str) -> Failure {
    Failure::malformed(format!("{template}: invalid URI template (RFC 6570, level 3) or variable value"))
}

fn expand_expression(expression: &str, variables: &Map<String, Value>, expanded: &mut String) -> Option<()> {
    let (operator, has_prefix) = operator(expression.chars().next())?;
    let names = if has_prefix { expression.get(1..)? } else { expression };
    let mut first = true;
    for name in names.split(',') {
        let allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '.' | '-');
        if name.is_empty() || !name.chars().all(allowed) {
            return None;
        }
        let value = match variables.get(name) {
            None | Some(Value::Null) => continue,
            Some(Value::String(text)) => text.clone(),
            Some(Value::Number(number)) => number.to_string(),
            Some(Value::Bool(flag)) => flag.to_string(),
            Some(Value::Array(_) | Value::Object(_)) => return None,
        };
        if first {
            expanded.push_str(operator.first);
        } else {
            expanded.push(operator.separator);
        }
        first = false;
        if operator.named {
            expanded.push_str(name);
            if !value.is_empty() || operator.empty_equals {
                expanded.push('=');
            }
        }
        encode(&value, operator.reserved, expanded);
    }
    Some(())
}

/// Percent-encodes all characters except the unreserved ones of RFC 3986 and, if `reserved` is set, the reserved ones.
fn encode(value: &str, reserved: bool, encoded: &mut String) {
    for byte in value.bytes() {
        let character = char::from(byte);
        if character.is_ascii_alphanumeric()
            || "-._~".contains(character)
            || (reserved && ":/?#[]@!$&'()*+,;=".contains(character))
        {
            encoded.push(character);
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn variables() -> Map<String, Value> {
        let Value::Object(map) = json!({
            "var": "value", "hello": "Hello World!", "path": "/foo/bar", "empty": "", "x": 1024, "y": 768,
            "list": [1], "truth": true, "none": null,
        }) else {
            unreachable!()
        };
        map
    }

    #[test]
    fn expands_rfc_6570_examples() {
        for (template, expected) in [
            ("{var}", "value"),
            ("{hello}", "Hello%20World%21"),
            ("{+var}", "value"),
            ("{+hello}", "Hello%20World!"),
            ("{+path}/here", "/foo/bar/here"),
            ("here?ref={+path}", "here?ref=/foo/bar"),
            ("X{#var}", "X#value"),
            ("X{#hello}", "X#Hello%20World!"),
            ("map?{x,y}", "map?1024,768"),
            ("{x,hello,y}", "1024,Hello%20World%21,768"),
            ("{+x,hello,y}", "1024,Hello%20World!,768"),
            ("{#path,x}/here", "#/foo/bar,1024/here"),
            ("X{.var}", "X.value"),
            ("X{.x,y}", "X.1024.768"),
            ("{/var}", "/value"),
            ("{/var,x}/here", "/value/1024/here"),
            ("{;x,y}", ";x=1024;y=768"),
            ("{;x,y,empty}", ";x=1024;y=768;empty"),
            ("{?x,y}", "?x=1024&y=768"),
            ("{?x,y,empty}", "?x=1024&y=768&empty="),
            ("?fixed=yes{&x}", "?fixed=yes&x=1024"),
            ("{&x,y,empty}", "&x=1024&y=768&empty="),
            ("{?undefined,x}", "?x=1024"),
            ("{undefined}{?none}", ""),
            ("{?truth}", "?truth=true"),
        ] {
            assert_eq!(expand(template, &variables()).unwrap(), expected, "{template}");
        }
    }

    #[test]
    fn rejects_invalid_and_level_4_templates() {
        for template in
            ["{", "}", "{}", "{var", "var}", "{var:3}", "{var*}", "{=var}", "{list}", "{+}", "{a b}", "{{var}}"]
        {
            assert!(expand(template, &variables()).is_err(), "{template}");
        }
    }

    #[test]
    fn values_cannot_inject_query_path_or_host() {
        let variables = Map::from_iter([("v".to_owned(), json!("a/../b?c#d@e&f=g\r\nH: i"))]);
        assert_eq!(expand("x{?v}", &variables).unwrap(), "x?v=a%2F..%2Fb%3Fc%23d%40e%26f%3Dg%0D%0AH%3A%20i");
    }

    #[test]
    fn enforces_url_length_limit() {
        let with_length = |length| Map::from_iter([("v".to_owned(), json!("a".repeat(length)))]);
        assert!(expand("{v}", &with_length(limits::HREF_BYTES_MAX)).is_ok());
        assert!(expand("{v}", &with_length(limits::HREF_BYTES_MAX + 1)).is_err());
    }
}
