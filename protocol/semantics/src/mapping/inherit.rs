//! Completes the elements of a list that omit whatever equals the previous element, as the readings of OCMF do.
use super::{Format, document::Members, selector::CompileContext};
use crate::{
    error::Error,
    json::{self, DocumentValue},
    jsonpath::PathStep,
    meter::Work,
    recovery::lost_rest,
};

/// The `inherit` member of a mapping: the member names that lead to the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Inheritance(Vec<String>);

impl Inheritance {
    pub(super) fn compile(document: Members<'_>, context: &CompileContext<'_>) -> Result<Option<Self>, Error> {
        let Some(text) = document.text("inherit")? else { return Ok(None) };
        let name = |step| if let PathStep::Name(name) = step { Some(name) } else { None };
        match context.path(text, &document.at("inherit"))?.steps.into_iter().map(name).collect() {
            Some(names) if matches!(context.format, Format::Json | Format::Cbor | Format::MessagePack) => {
                Ok(Some(Self(names)))
            }
            _ => Err(document.invalid("inherit", "must be a path of member names in Json, Cbor or MessagePack")),
        }
    }

    /// Returns a copy of the tree in which each element of the list also has the members of its predecessor.
    pub(super) fn apply(&self, root: &DocumentValue, work: &mut Work<'_>) -> Result<DocumentValue, Error> {
        let mut copied_bytes = 0usize;
        let mut copy = |name: &str, value: &DocumentValue| {
            let bytes = name.len().saturating_add(json::write(value).len());
            work.spend(work.prices.parse_cbor_byte, bytes)?;
            copied_bytes = copied_bytes.saturating_add(bytes);
            let limit = work.limits.payload_bytes_max;
            if copied_bytes > limit { Err(Error::limit("bytes of a payload", limit)) } else { Ok(value.clone()) }
        };
        let mut root = copy("", root)?;
        let list = self.0.iter().try_fold(&mut root, |value, name| match value {
            DocumentValue::Object(members) => members.get_mut(name),
            _ => None,
        });
        if let Some(DocumentValue::Array(list)) = list {
            let mut previous: Option<&DocumentValue> = None;
            for element in list {
                // An element that breaks off may have had members of its own.
                let inherited = previous.filter(|_| lost_rest(element).is_none()).and_then(DocumentValue::as_object);
                if let (Some(inherited), DocumentValue::Object(members)) = (inherited, &mut *element) {
                    for (name, value) in inherited {
                        if !members.contains_key(name) {
                            members.insert(name.clone(), copy(name, value)?);
                        }
                    }
                }
                previous = Some(element);
            }
        }
        Ok(root)
    }
}
