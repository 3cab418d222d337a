//! Finds the fields of a genesis file that have no effect, so that a misspelled one is noticed.
use pervade_chainspec::ChainSpec;
use serde::{Deserialize, de::IgnoredAny};
use std::collections::BTreeMap;

/// The fields of an account. Files for geth's tests have a `secretKey`, which is not part of the state.
const ACCOUNT_FIELDS: [&str; 5] = ["balance", "nonce", "code", "storage", "secretKey"];
/// The fields of a fork's entry in the blob schedule.
const BLOB_FIELDS: [&str; 3] = ["target", "max", "baseFeeUpdateFraction"];

/// The names of an object's fields. As in geth, `null` is treated as absent.
type Fields = BTreeMap<String, Option<IgnoredAny>>;
/// An object whose values are objects of the same kind.
type Entries = BTreeMap<String, Option<Fields>>;

#[derive(Deserialize)]
struct Document {
    config: Config,
    alloc: Entries,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    blob_schedule: Option<Entries>,
}

/// Returns the paths of the unknown fields in `json`, which is the file of `spec`.
pub(crate) fn unknown_settings(spec: &ChainSpec, json: &[u8]) -> Vec<String> {
    let mut paths = spec.unknown_settings().to_vec();
    // The chain specification has already reported a malformed file.
    if let Ok(Document { config, alloc }) = serde_json::from_slice::<Document>(json) {
        paths.extend(unknown_fields("config.blobSchedule", &config.blob_schedule.unwrap_or_default(), &BLOB_FIELDS));
        paths.extend(unknown_fields("alloc", &alloc, &ACCOUNT_FIELDS));
    }
    paths
}

/// Returns one path for each unknown name. If several entries have that field, `*` stands for them, because a file can
/// have millions of accounts.
fn unknown_fields(parent: &str, entries: &Entries, known: &[&str]) -> Vec<String> {
    let mut places: BTreeMap<&str, &str> = BTreeMap::new();
    for (key, fields) in entries {
        for (name, value) in fields.iter().flatten() {
            if value.is_some() && !known.contains(&name.as_str()) {
                places.entry(name.as_str()).and_modify(|place| *place = "*").or_insert(key.as_str());
            }
        }
    }
    places.into_iter().map(|(name, place)| format!("{parent}.{place}.{name}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const FIRST: &str = "0x00000000000000000000000000000000000000aa";
    const SECOND: &str = "0x00000000000000000000000000000000000000bb";

    fn unknown_in(config: &Value, alloc: &Value) -> Vec<String> {
        let json = json!({ "config": config, "gasLimit": "0x47e7c4", "difficulty": "0x1", "alloc": alloc }).to_string();
        unknown_settings(&ChainSpec::from_json("test.json", json.as_bytes()).unwrap(), json.as_bytes())
    }

    #[test]
    fn lists_unknown_fields_of_accounts_and_blob_schedules() {
        let cancun = json!({ "target": 3, "max": 6, "baseFeeUpdateFraction": 3_338_477, "maxPerTx": 1 });
        let config = json!({ "chainId": 9, "note": 1, "blobSchedule": { "cancun": cancun } });
        let alloc = json!({
            FIRST: { "balance": "0x1", "bytecode": "0x00", "Storage": {} },
            SECOND: { "balance": "0x1", "bytecode": "0x00" },
        });
        let storage = format!("alloc.{FIRST}.Storage");
        let expected = ["config.note", "config.blobSchedule.cancun.maxPerTx", storage.as_str(), "alloc.*.bytecode"];
        assert_eq!(unknown_in(&config, &alloc), expected);
    }

    #[test]
    fn accounts_of_geth_have_no_unknown_fields() {
        let account =
            json!({ "balance": "0x1", "nonce": 1, "code": "0x00", "storage": {}, "secretKey": "0x01", "note": null });
        assert!(unknown_in(&json!({ "chainId": 9 }), &json!({ FIRST: account })).is_empty());
    }
}
