//! Merges parameters in the notation of offer files.
use serde_json::{Map, Value};

/// Returns parameters with some changes.
///
/// An object changes the members that it names, and `null` returns one to its default. A list sets the length and
/// changes each element, whereas an object with indexes as its names changes only those elements.
///
/// # Errors
/// Returns the path and the reason if a name in a list is no index of it.
pub(super) fn patched(old: &Map<String, Value>, changes: &Map<String, Value>) -> Result<Map<String, Value>, String> {
    let mut new = old.clone();
    for (name, change) in changes {
        let value = patch(old.get(name).unwrap_or(&Value::Null), change).map_err(|path| format!("{name}.{path}"))?;
        if value.is_null() {
            new.remove(name);
        } else {
            new.insert(name.clone(), value);
        }
    }
    Ok(new)
}

fn patch(old: &Value, change: &Value) -> Result<Value, String> {
    match (old, change) {
        (Value::Object(old), Value::Object(changes)) => patched(old, changes).map(Value::Object),
        (Value::Array(old), Value::Array(changes)) => {
            let element = |(index, change): (usize, &Value)| {
                patch(old.get(index).unwrap_or(&Value::Null), change).map_err(|path| format!("{index}.{path}"))
            };
            changes.iter().enumerate().map(element).collect()
        }
        (Value::Array(old), Value::Object(changes)) => {
            let mut new = old.clone();
            for (name, change) in changes {
                let element = name.parse::<usize>().ok().and_then(|index| new.get_mut(index));
                let element = element
                    .ok_or_else(|| format!("{name} is no index of this list, which has {} elements", old.len()))?;
                *element = patch(element, change).map_err(|path| format!("{name}.{path}"))?;
            }
            Ok(new.into())
        }
        _ => Ok(change.clone()),
    }
}

/// Returns the parameters of a later change once an earlier one has turned `old` into `new`.
///
/// The later change keeps the values that it has set itself, and takes all others from `new`.
pub(super) fn rebased(
    old: &Map<String, Value>,
    new: &Map<String, Value>,
    later: &Map<String, Value>,
) -> Map<String, Value> {
    let member = |name: &String| {
        let [old, new, later] = [old, new, later].map(|all| all.get(name).unwrap_or(&Value::Null));
        Some((name.clone(), rebase(old, new, later))).filter(|(_, value)| !value.is_null())
    };
    later.keys().chain(new.keys()).filter_map(member).collect()
}

fn rebase(old: &Value, new: &Value, later: &Value) -> Value {
    match (old, new, later) {
        _ if later == old => new.clone(),
        (Value::Object(old), Value::Object(new), Value::Object(later)) => rebased(old, new, later).into(),
        (Value::Array(old), Value::Array(new), Value::Array(later))
            if is_aligned(old, new) && is_aligned(old, later) =>
        {
            old.iter().zip(new).zip(later).map(|((old, new), later)| rebase(old, new, later)).collect()
        }
        _ => later.clone(),
    }
}

/// Returns whether each position means the same in two lists. Prices with different starts do not.
fn is_aligned(one: &[Value], other: &[Value]) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(a, b)| a.get("from") == b.get("from"))
}
