//! The versions of the store of agreements.
//!
//! Release 0.4.0 refuses a bookmark or a list of blocks for invoices that has a checksum, so those two get theirs in
//! format 2. It ignores that of a lease.
use crate::{
    bookmark::BOOKMARK_FILE,
    leases,
    store::{INVOICE_BLOCKS, LEASES},
};
use pervade_chainspec::ProtocolVersion;
use pervade_formats::{Format, Migration, checked_json};
use std::{io, path::Path};

/// The format of the items, bills, logs and leases of agreements, and of their agent's bookmark.
pub const FORMAT: Format = Format::new("store of agreements", 1, &[CHECKSUMS]);

pub(crate) const CHECKSUMS: Migration = Migration {
    version: 2,
    protocol_version: ProtocolVersion::V4.get(),
    description: "add checksums to the bookmark, the leases and the blocks for invoices",
    run: add_checksums,
};

fn add_checksums(directory: &Path) -> io::Result<()> {
    let notes = [BOOKMARK_FILE, INVOICE_BLOCKS].map(|name| directory.join(name));
    let leases = leases::files(&directory.join(LEASES))?.into_values();
    notes.into_iter().chain(leases).try_for_each(|file| checked_json::add_to_file(&file))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RecordStore, check_notes, needed_block};
    use alloy_primitives::B256;
    use std::fs;

    const DAY: u64 = 86_400;

    #[test]
    fn migration_keeps_the_notes_of_release_0_4_0_and_makes_a_changed_digit_a_problem() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let lease = format!("{LEASES}/{:x}", B256::repeat_byte(1));
        let bookmark = r#"{"member":1,"clients":[],"lastId":3,"lastChangeBlock":5,"unfinished":[2],"neededBlock":7}"#;
        let files = [
            (BOOKMARK_FILE, bookmark),
            (INVOICE_BLOCKS, r#"{"100":7}"#),
            (lease.as_str(), r#"{"purpose":"Review","expiry":7}"#),
        ];
        fs::create_dir(directory.join(LEASES)).unwrap();
        files.iter().for_each(|(name, json)| fs::write(directory.join(name), json).unwrap());

        let open = || RecordStore::open(directory.to_owned(), None, None).unwrap();
        let answers = || {
            let leases = leases::read_all(&directory.join(LEASES)).unwrap();
            (needed_block(directory).unwrap(), open().invoice_block(100 * DAY), leases[&B256::repeat_byte(1)].expiry)
        };
        let is_noticed = |(name, _): (&str, &str)| {
            let intact = fs::read_to_string(directory.join(name)).unwrap();
            fs::write(directory.join(name), intact.replacen(":7", ":9", 1)).unwrap();
            let problems = check_notes(directory).unwrap().concat();
            fs::write(directory.join(name), intact).unwrap();
            problems.contains(&format!("{name} is damaged"))
        };

        // Until the activation, release 0.4.0 must be able to read what this one writes.
        assert!(FORMAT.migrate(directory, 3).unwrap().is_empty());
        open().keep_for_invoices(7, 101 * DAY).unwrap();
        assert_eq!(fs::read_to_string(directory.join(INVOICE_BLOCKS)).unwrap(), r#"{"100":7,"101":7}"#);
        assert_eq!(files.map(is_noticed), [false; 3]);
        assert_eq!(answers(), (Some(7), Some(7), 7));

        // A crash has come after the first file.
        checked_json::add_to_file(&directory.join(BOOKMARK_FILE)).unwrap();
        assert_eq!(FORMAT.migrate(directory, 4).unwrap().len(), 1);
        assert_eq!(files.map(is_noticed), [true; 3]);
        assert_eq!(answers(), (Some(7), Some(7), 7));
        open().keep_for_invoices(7, 102 * DAY).unwrap();
        assert!(is_noticed(files[1]) && check_notes(directory).unwrap().is_empty());
    }
}
