//! Compares the libraries that decide validity, as CONTRIBUTING.md lists them, with Cargo.lock.
use crate::{PROCEDURE, read};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the versions of each package that the block executor depends on, directly or not.
fn locked_versions(lock: &str) -> BTreeMap<&str, BTreeSet<&str>> {
    // The quoted strings of a package are its name, version, source, checksum and dependencies.
    let packages = lock.split("[[package]]").skip(1).map(|text| text.split('"').skip(1).step_by(2).collect());
    let packages: Vec<Vec<&str>> = packages.collect();
    let mut versions = BTreeMap::<_, BTreeSet<_>>::new();
    let mut pending = vec!["pervade-evm-ext"];
    while let Some(dependency) = pending.pop() {
        // A dependency has a version only if its name is ambiguous.
        let key: Vec<_> = dependency.split(' ').take(2).collect();
        if let Some(package) = packages.iter().find(|package| package.starts_with(&key))
            && versions.entry(package[0]).or_default().insert(package[1])
        {
            pending.extend(&package[2..]);
        }
    }
    versions
}

#[test]
fn libraries_that_decide_validity_have_their_pinned_versions() {
    let lock = read("Cargo.lock");
    let guide = read("CONTRIBUTING.md");
    let table = guide.split("### Pinned libraries").nth(1).expect("the section exists").split("\n#").next().unwrap();
    let mut pinned = BTreeMap::<_, BTreeSet<_>>::new();
    for library in table.lines().filter(|line| line.starts_with('|')).flat_map(|row| row.split('`').skip(1).step_by(2))
    {
        let (name, version) = library.split_once(' ').unwrap_or_else(|| panic!("{library} has no version"));
        pinned.entry(name).or_default().insert(version);
    }
    let locked = locked_versions(&lock);
    for (name, versions) in &pinned {
        assert_eq!(locked.get(name), Some(versions), "Cargo.lock changed the pinned library {name}. {PROCEDURE}");
    }
    // The decoders and verifiers use libraries only to decide validity. Their error derivation does not.
    let manifests =
        ["attestation", "precompiles", "semantics"].map(|package| read(&format!("protocol/{package}/Cargo.toml")));
    let sections =
        manifests.iter().map(|text| text.split("[dependencies]").nth(1).unwrap().split("\n[").next().unwrap());
    let direct = sections.flat_map(str::lines).filter_map(|line| line.split_once(".workspace")).map(|(name, _)| name);
    let workspace = read("Cargo.toml");
    let direct = direct.map(|name| {
        let renamed = workspace.split_once(&format!("\n{name} = {{ package = \""));
        renamed.map_or(name, |(_, rest)| rest.split('"').next().unwrap())
    });
    let evm = locked.keys().copied().filter(|name| name.starts_with("revm") && !name.contains("inspector"));
    for name in
        direct.chain(evm).filter(|name| !name.starts_with("pervade-") && !["parking_lot", "thiserror"].contains(name))
    {
        assert!(pinned.contains_key(name), "add {name} to the pinned libraries in CONTRIBUTING.md");
    }
}
