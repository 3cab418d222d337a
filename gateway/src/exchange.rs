//! What all bindings are given, and what they give back.
use crate::{
    policy::Policy,
    thing::{Form, Operation},
    tls::Tls,
};
use alloy_primitives::hex;
use bytes::Bytes;
use serde_json::{Map, Value};

/// Name of the member that carries the idempotency key in a JSON object.
const KEY_MEMBER: &str = "idempotencyKey";

/// What came back from a thing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// Its media type, if the protocol says one.
    pub content_type: Option<String>,
    /// Its bytes, at most [`crate::limits::ANSWER_BYTES_MAX`].
    pub body: Bytes,
    /// A broker has kept it since the thing said so, at any time before.
    pub is_retained: bool,
}

/// One operation over one form, ready to be sent.
#[derive(Debug, Clone)]
pub(crate) struct Exchange {
    pub(crate) operation: Operation,
    pub(crate) form: Form,
    pub(crate) body: Option<Vec<u8>>,
    /// Names the command, the same in every attempt.
    pub(crate) key: [u8; 32],
}

impl Exchange {
    /// A command's body where the protocol has no place for an idempotency key: a JSON object gets a member more, an action
    /// without input becomes one. Other bodies cannot carry the key.
    pub(crate) fn body_with_key(&self) -> Option<Vec<u8>> {
        let json = self.form.content_type.contains("json");
        let members = match &self.body {
            None if json && self.operation == Operation::InvokeAction => Some(Map::new()),
            None => None,
            Some(body) if json => serde_json::from_slice::<Map<String, Value>>(body).ok(),
            Some(_) => None,
        };
        match members {
            Some(mut members) => {
                members.insert(KEY_MEMBER.to_owned(), self.key_text().into());
                Some(Value::Object(members).to_string().into_bytes())
            }
            None => self.body.clone(),
        }
    }

    /// Whether an answer in JSON names this exchange.
    pub(crate) fn is_named_in(&self, answer: &[u8]) -> bool {
        let answer = serde_json::from_slice::<Map<String, Value>>(answer).ok();
        let named = answer.and_then(|members| members.get(KEY_MEMBER).and_then(Value::as_str).map(str::to_owned));
        named.is_some_and(|named| named.eq_ignore_ascii_case(&self.key_text()))
    }

    /// The idempotency key, hexadecimal.
    pub(crate) fn key_text(&self) -> String {
        hex::encode(self.key)
    }
}

/// What every binding needs to reach a thing.
pub(crate) struct Reach {
    pub(crate) policy: Policy,
    pub(crate) tls: Tls,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange(operation: Operation, content_type: &str, body: Option<&str>) -> Exchange {
        let form = Form { content_type: content_type.to_owned(), ..Form::default() };
        Exchange { operation, form, body: body.map(|body| body.as_bytes().to_vec()), key: [7; 32] }
    }

    #[test]
    fn the_key_travels_in_json_objects_and_in_actions_without_input() {
        let key = "07".repeat(32);
        let with = |operation, kind, body| {
            exchange(operation, kind, body).body_with_key().map(|body| String::from_utf8(body).unwrap())
        };
        let invoke = |kind, body| with(Operation::InvokeAction, kind, body);
        assert_eq!(
            invoke("application/json", Some(r#"{"a":1}"#)).unwrap(),
            format!(r#"{{"a":1,"idempotencyKey":"{key}"}}"#)
        );
        assert_eq!(invoke("application/json", None).unwrap(), format!(r#"{{"idempotencyKey":"{key}"}}"#));
        assert_eq!(invoke("application/json", Some("7")).unwrap(), "7");
        assert_eq!(invoke("text/plain", Some("{}")).unwrap(), "{}");
        assert_eq!(invoke("text/plain", None), None);
        assert_eq!(with(Operation::ReadProperty, "application/json", None), None);
        let exchange = exchange(Operation::InvokeAction, "application/json", None);
        assert!(exchange.is_named_in(format!(r#"{{"idempotencyKey":"{key}","ok":true}}"#).as_bytes()));
        assert!(!exchange.is_named_in(br#"{"idempotencyKey":"08"}"#) && !exchange.is_named_in(b"1"));
    }
}
