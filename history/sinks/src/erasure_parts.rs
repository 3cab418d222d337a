//! Splits an erasure with many exceptions, so that each part fits in a Kafka record or a webhook's request.
use serde_json::{Map, Value};

/// The maximum number of exceptions for single devices in one part, at about 130 bytes each.
const PART_EXCEPTIONS_MAX: usize = 512;

/// Returns the members of an erasure if it is small, and otherwise those of its parts. Each part is a complete erasure of
/// the tags from `fromDevice` up to but excluding `untilDevice`. The exceptions must be ordered by device.
pub(crate) fn split(erasure: &Map<String, Value>) -> Vec<Map<String, Value>> {
    let mut common = erasure.clone();
    let Some(Value::Array(spared)) = common.remove("spared") else { return vec![erasure.clone()] };
    let (for_all, for_single) = spared.split_at(spared.partition_point(|it| it["device"].is_null()));
    if for_single.len() <= PART_EXCEPTIONS_MAX {
        return vec![erasure.clone()];
    }

    // The exceptions of one device must stay together, or another part would erase what they spare.
    let mut groups = Vec::<Vec<Value>>::new();
    for of_device in for_single.chunk_by(|left, right| left["device"] == right["device"]) {
        match groups.last_mut() {
            Some(group) if group.len() + of_device.len() <= PART_EXCEPTIONS_MAX => group.extend_from_slice(of_device),
            _ => groups.push(of_device.to_vec()),
        }
    }

    let mut parts = Vec::new();
    let mut from_device = Value::Null;
    for (index, group) in groups.iter().enumerate() {
        let until_device = groups.get(index + 1).map_or(Value::Null, |next| next[0]["device"].clone());
        let mut part = common.clone();
        part.insert("fromDevice".to_owned(), std::mem::replace(&mut from_device, until_device.clone()));
        part.insert("untilDevice".to_owned(), until_device);
        part.insert("spared".to_owned(), Value::Array([for_all, group.as_slice()].concat()));
        parts.push(part);
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_part_has_all_exceptions_of_its_devices() {
        let exception = |device: Option<usize>| json!({"device": device});
        let erasure = |devices: Vec<usize>| {
            let spared = Vec::from_iter([None].into_iter().chain(devices.into_iter().map(Some)).map(exception));
            json!({"throughBatch": 7, "spared": spared}).as_object().unwrap().clone()
        };
        let last = PART_EXCEPTIONS_MAX;
        let largest = erasure(Vec::from_iter(1..=last));
        assert_eq!(split(&largest), std::slice::from_ref(&largest));

        // The second exception of the last device is one too many, and takes the first along.
        let parts = split(&erasure(Vec::from_iter((1..=last).chain([last]))));
        let first = Vec::from_iter([None].into_iter().chain((1..last).map(Some)).map(exception));
        let second = [None, Some(last), Some(last)].map(exception);
        let expected = json!([
            {"throughBatch": 7, "fromDevice": null, "untilDevice": last, "spared": first},
            {"throughBatch": 7, "fromDevice": last, "untilDevice": null, "spared": second},
        ]);
        assert_eq!(json!(parts), expected);
    }
}
