//! Keeps the table of bindings in the book equal to the registry. `REWRITE=1` updates it.
use pervade_bindings::{Profile, Scheme};
use std::{env, fs, path::Path};

const HEADER: &str = "| Protocol | Schemes and default ports | Messages | Commands |\n|---|---|---|---|\n";

#[test]
fn table_lists_every_binding() {
    let row = |profile: &Profile| {
        let scheme = |name| format!("`{name}` {}", Scheme::named(name).unwrap().default_port());
        let schemes = profile.scheme_names().map(scheme).collect::<Vec<_>>().join(", ");
        let messages = profile.messages.describe();
        let commands = profile.commands.describe();
        format!("| {} | {schemes} | {messages} | {commands} |\n", profile.name)
    };
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/bindings.md");
    let page = fs::read_to_string(&file).unwrap();
    let (before, rest) = page.split_once(HEADER).unwrap();
    let (_, after) = rest.split_once("\n\n").unwrap();
    let expected = format!("{before}{HEADER}{}\n{after}", Profile::all().map(row).collect::<String>());
    if env::var_os("REWRITE").is_some() {
        return fs::write(file, expected).unwrap();
    }
    assert!(page == expected, "the table in {} is outdated; run this test with REWRITE=1", file.display());
}
