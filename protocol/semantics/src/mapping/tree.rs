//! Traversal of parsed payloads in tree formats.
use super::Format;
use crate::json::DocumentValue;

/// Iterates over the elements of an array or the named members of an object. In XML, a single element is treated as a
/// list of one. Unreadable elements are included.
pub(super) fn elements(
    container: Option<&DocumentValue>,
    format: Format,
) -> impl Iterator<Item = (Option<&str>, &DocumentValue)> {
    let single = container.filter(|value| format == Format::Xml && value.as_array().is_none());
    let list =
        single.map(std::slice::from_ref).or_else(|| container.and_then(DocumentValue::as_array)).unwrap_or_default();
    let elements = list.iter().map(|element| (None, element));
    let members = container.filter(|_| single.is_none()).and_then(DocumentValue::as_object).into_iter().flatten();
    elements.chain(members.map(|(name, member)| (Some(name.as_str()), member)))
}

/// Counts the values and member names in a tree, including the root.
pub(super) fn count_nodes(tree: &DocumentValue) -> usize {
    match tree {
        DocumentValue::Array(list) => list.iter().map(count_nodes).fold(1, usize::saturating_add),
        DocumentValue::Object(members) => {
            members.values().map(|member| count_nodes(member).saturating_add(1)).fold(1, usize::saturating_add)
        }
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    #[test]
    fn values_and_member_names_count_as_nodes() {
        for (text, count) in [("1", 1), ("[1,2]", 3), (r#"[{"n":"a","v":1}]"#, 6)] {
            assert_eq!(count_nodes(&json::parse(text.as_bytes(), 4).unwrap()), count, "{text}");
        }
    }
}
