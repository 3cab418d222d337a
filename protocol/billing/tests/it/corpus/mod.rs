//! Bills the corpus in `tests/corpus` under each version, and compares the results with `tests/recorded/vN`.
//!
//! Each line of a `.jsonl` file is a *case*, and has a line with its digest in the `.digests` file of the same name. A case
//! has its own copy of everything that a release could change, such as the code of a template and encoded parameters.
//!
//! `REWRITE=1` records the digests. Those of a released version must not change, and so neither may the way in which
//! these modules expand a seed. To cover something new, add a case, or a member whose default changes nothing.
mod agreements;
mod devices;
mod limits;
mod neighbors;
mod random;
mod sandbox;

use crate::support::{is_rewriting, path, read};
use alloy_primitives::Keccak256;
use pervade_rules::Rules;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::{collections::BTreeSet, fs};

/// The files of the corpus, each of which has a test below.
const FILES: [&str; 8] =
    ["availability", "cold-chain", "custom", "index-insurance", "limits", "metered", "neighbors", "sandbox"];

/// Runs the cases of a file under each version. `run` hashes all that a case yields.
fn check<Case: DeserializeOwned>(name: &str, run: fn(&Case, &'static Rules, &mut Keccak256)) {
    check_where(|_| true, name, run);
}

/// Like [`check`], for the versions that have the rule which the file covers.
fn check_where<Case: DeserializeOwned>(
    has_rule: fn(&Rules) -> bool,
    name: &str,
    run: fn(&Case, &'static Rules, &mut Keccak256),
) {
    for rules in Rules::SUPPORTED.iter().copied().filter(|rules| has_rule(rules)) {
        let mut found = String::new();
        for line in read(&format!("corpus/{name}.jsonl")).lines() {
            let case: Value = serde_json::from_str(line).unwrap();
            let mut digest = Keccak256::new();
            run(&Case::deserialize(&case).unwrap(), rules, &mut digest);
            found += &format!("{} {}\n", case["name"].as_str().unwrap(), digest.finalize());
        }

        let file = format!("recorded/v{}/{name}.digests", rules.version);
        if is_rewriting() {
            fs::create_dir_all(path(&file).parent().unwrap()).unwrap();
            fs::write(path(&file), &found).unwrap();
        }
        let recorded = fs::read_to_string(path(&file)).unwrap_or_default();
        let changed = Vec::from_iter(found.lines().filter(|line| !recorded.lines().any(|it| it == *line)));
        assert!(
            found == recorded,
            "these cases differ from {file}: {changed:#?}\nOpen agreements keep the arithmetic of their version. Let the \
             rules of an unreleased version choose the change, and record that version with `REWRITE=1`."
        );
    }
}

#[test]
fn every_file_of_the_corpus_has_a_test() {
    let files = fs::read_dir(path("corpus")).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    let names = BTreeSet::from_iter(files.filter_map(|it| it.strip_suffix(".jsonl").map(str::to_owned)));
    assert_eq!(Vec::from_iter(names), FILES);
}

#[test]
fn availability_bills_as_recorded() {
    check("availability", agreements::run);
}

#[test]
fn cold_chain_bills_as_recorded() {
    check("cold-chain", agreements::run);
}

#[test]
fn custom_terms_bill_as_recorded() {
    check("custom", agreements::run);
}

#[test]
fn index_insurance_bills_as_recorded() {
    check("index-insurance", agreements::run);
}

#[test]
fn long_metered_bills_as_recorded() {
    check("metered", agreements::run);
}

#[test]
fn limits_apply_as_recorded() {
    check("limits", limits::run);
}

#[test]
fn public_neighbors_count_as_recorded() {
    check_where(|rules| rules.features.narrow_holds, "neighbors", neighbors::run);
}

#[test]
fn sandbox_fails_as_recorded() {
    check("sandbox", sandbox::run);
}
