//! Tests the comparison of a store's files with the chain.
use super::network::{Network, OWNER, START};
use crate::describe_absences;
use pervade_contracts::{IPrivateStreams as abi, private::day_of};
use pervade_private_store::{Inventory, Store};
use std::{fs, path::Path};

fn warnings_of(network: &Network, copy: &Path) -> String {
    let inventory = if copy.exists() { Store::check(copy).unwrap() } else { Inventory::default() };
    assert!(inventory.problems.is_empty(), "{inventory:?}");
    describe_absences(&inventory, &network.spec, &network.storage).unwrap().join("\n")
}

#[test]
fn check_warns_of_data_that_only_the_chain_shows_to_be_absent() {
    let network = Network::new();
    let directory = tempfile::tempdir().unwrap();
    let owner = network.owner();
    let copy = directory.path().join("private");
    network.commit(&owner, &[("a", 1)]);
    network.commit(&owner, &[("a", 2)]);
    network.commit_unseen(&owner, &[("a", 3)]);
    Store::backup(&owner.directory, &copy).unwrap();
    let warnings = || warnings_of(&network, &copy);
    assert_eq!(warnings(), "");

    let segment = copy.join(format!("streams/{:x}/0000000000.segment", network.stream));
    let bytes = fs::read(&segment).unwrap();
    fs::write(&segment, &bytes[..bytes.len() * 3 / 4]).unwrap();
    assert!(warnings().contains("batches 2 to 2 ") && !Store::check(&copy).unwrap().torn.is_empty());
    fs::remove_file(&segment).unwrap();
    assert!(warnings().contains("batches 1 to 2 "));
    fs::remove_dir_all(copy.join("definitions")).unwrap();
    assert!(warnings().contains("the definitions of"));
    assert!(warnings().contains(&format!("a node of member member{OWNER}")), "{}", warnings());
    fs::remove_dir_all(&copy).unwrap();
    assert!(warnings().starts_with(&format!("private streams {} are absent", network.stream)));
}

#[test]
fn check_warns_of_lost_tombstones_but_not_of_an_interrupted_erasure() {
    let network = Network::new();
    let directory = tempfile::tempdir().unwrap();
    let owner = network.owner();
    let copy = directory.path().join("private");
    network.commit(&owner, &[("a", 1), ("b", 2)]);
    let stream = network.stream;
    let device = network.tag("a");
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream, device, firstDay: day, lastDay: day });
    network.sync(&owner, &[]);
    Store::backup(&owner.directory, &copy).unwrap();
    let warnings = || warnings_of(&network, &copy);
    assert_eq!(warnings(), "");

    // The last frame only records that the erasure is complete.
    let file = copy.join(format!("streams/{stream:x}/tombstones"));
    let mut bytes = fs::read(&file).unwrap();
    bytes.pop();
    fs::write(&file, &bytes).unwrap();
    assert_eq!(warnings(), "");
    assert_eq!(fs::read(&file).unwrap(), bytes);
    fs::write(&file, &bytes[..10]).unwrap();
    assert!(warnings().contains("0 of its 1 tombstones"));
    fs::remove_file(&file).unwrap();
    assert!(warnings().contains("0 of its 1 tombstones"));
}
