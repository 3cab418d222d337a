//! The versions of the store of agreements, and the names of its records.
//!
//! In format 1, which release 0.4.0 reads, every record is a file. In format 2, the small ones are in a database.
use crate::damage::RecordKey;
use alloy_primitives::B256;
use pervade_agreements::AgreementRecord;
use pervade_chainspec::ProtocolVersion;
use pervade_formats::{Format, Migration};
use pervade_records::{Records, Secrecy};
use std::{io, path::Path};

/// The format of the items, bills, logs and leases of agreements, and of their agent's bookmark.
// The directory itself is locked for each commit.
pub const FORMAT: Format = Format::new("store of agreements", 1, &[DATABASE]).with_lock_file("lock");

pub(crate) const DATABASE: Migration = Migration {
    version: 2,
    protocol_version: ProtocolVersion::V4.get(),
    description: "move the small records into a database",
    run: |directory| Records::migrate(directory, secrecy_of),
};

/// Returns whether the store in a directory has a database.
pub(crate) fn is_migrated(directory: &Path) -> io::Result<bool> {
    Ok(FORMAT.check(directory).map_err(io::Error::other)? >= DATABASE.version)
}

/// The agent's note of its unfinished agreements.
pub(crate) const BOOKMARK: &str = "bookmark.json";
/// The blocks that the invoices of ended agreements need.
pub(crate) const INVOICE_BLOCKS: &str = "invoice-blocks";
/// The directory with the leases.
pub(crate) const LEASES: &str = "leases";

pub(crate) fn lease_name(offer: B256) -> String {
    format!("{LEASES}/{offer:x}")
}

/// Returns the name of a record within the store.
pub(crate) fn name_of((offer, record): RecordKey) -> String {
    match record {
        AgreementRecord::Items => format!("{offer:x}/items"),
        AgreementRecord::Bills(root) => format!("{offer:x}/{root:x}.bills"),
        AgreementRecord::Inputs(root) => format!("{offer:x}/{root:x}.inputs"),
        AgreementRecord::Logs => format!("{offer:x}/logs"),
    }
}

/// Returns the record with a name within an offer's directory, unless that is an unfinished copy.
pub(crate) fn record_named(name: &str) -> Option<AgreementRecord> {
    match name.split_once('.') {
        None if name == "items" => Some(AgreementRecord::Items),
        None if name == "logs" => Some(AgreementRecord::Logs),
        Some((root, "bills")) => root.parse().ok().map(AgreementRecord::Bills),
        Some((root, "inputs")) => root.parse().ok().map(AgreementRecord::Inputs),
        _ => None,
    }
}

pub(crate) const fn secrecy(record: AgreementRecord) -> Secrecy {
    match record {
        AgreementRecord::Items | AgreementRecord::Bills(_) => Secrecy::Private,
        AgreementRecord::Inputs(_) | AgreementRecord::Logs => Secrecy::Public,
    }
}

/// Returns the secrecy of the record with a name, if there can be one.
fn secrecy_of(name: &str) -> Option<Secrecy> {
    match name.split_once('/') {
        None => [BOOKMARK, INVOICE_BLOCKS].contains(&name).then_some(Secrecy::Public),
        Some((LEASES, offer)) => offer.parse::<B256>().is_ok().then_some(Secrecy::Public),
        Some((_, record)) => record_named(record).map(secrecy),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RecordStore, leases, needed_block};
    use pervade_agreements::AgreementHost;
    use std::fs;

    const DAY: u64 = 86_400;

    #[test]
    fn migration_waits_for_version_4_and_keeps_the_records_of_release_0_4_0() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let offer = B256::repeat_byte(1);
        let root = B256::repeat_byte(2);
        let stored = [AgreementRecord::Items, AgreementRecord::Logs, AgreementRecord::Bills(root)];
        let bookmark = r#"{"member":1,"clients":[],"lastId":3,"lastChangeBlock":5,"unfinished":[2],"neededBlock":7}"#;
        for (name, contents) in [
            (BOOKMARK.to_owned(), bookmark),
            (INVOICE_BLOCKS.to_owned(), r#"{"100":7}"#),
            (format!("leases/{offer:x}"), r#"{"purpose":"Review","expiry":7}"#),
            (format!("{offer:x}/items"), "items"),
            (format!("{offer:x}/logs"), "logs"),
            (format!("{offer:x}/{root:x}.bills"), "bills"),
        ] {
            fs::create_dir_all(directory.join(&name).parent().unwrap()).unwrap();
            fs::write(directory.join(name), contents).unwrap();
        }
        let open = || RecordStore::open(directory.to_owned(), None, None).unwrap();
        let check_answers = || {
            let store = open();
            assert_eq!((needed_block(directory).unwrap(), store.invoice_block(100 * DAY)), (Some(7), Some(7)));
            assert_eq!(leases::read_all(&store.records).unwrap()[&offer].unwrap().expiry, 7);
            assert_eq!(stored.map(|it| store.get(offer, it).unwrap().unwrap()), [&b"items"[..], b"logs", b"bills"]);
            assert_eq!(store.offers().unwrap(), [offer]);
        };

        // Until the activation, release 0.4.0 must be able to read what this one writes.
        assert!(FORMAT.migrate(directory, 3).unwrap().is_empty());
        open().keep_for_invoices(7, 101 * DAY).unwrap();
        assert_eq!(fs::read_to_string(directory.join(INVOICE_BLOCKS)).unwrap(), r#"{"100":7,"101":7}"#);
        check_answers();

        assert_eq!(FORMAT.migrate(directory, 4).unwrap().len(), 1);
        check_answers();
        open().keep_for_invoices(7, 102 * DAY).unwrap();
        let mut names = Vec::from_iter(fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name()));
        names.sort();
        assert_eq!(names, ["FORMAT", "lock", "records.redb"]);
    }
}
