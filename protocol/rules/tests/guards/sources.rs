//! Reads the sources of the consensus code, to find rules that bypass [`Rules`](pervade_rules::Rules).
use crate::{PROCEDURE, assert_file, path, read};
use alloy_primitives::keccak256;
use std::fs;

/// The directories and files that hold consensus code.
const CONSENSUS: [&str; 11] = [
    "protocol/attestation/src",
    "protocol/readings/src",
    "chainspec/src/members.rs",
    "chainspec/src/params.rs",
    "chainspec/src/upgrades.rs",
    "chainspec/src/validators.rs",
    "contracts/src",
    "evm-ext/src",
    "protocol/precompiles/src",
    "protocol/light/src",
    "protocol/semantics/src",
];
/// The parts of [`CONSENSUS`] that do not affect the validity of a block.
const EXEMPT: [&str; 14] = [
    "contracts/src/errors.rs",
    "evm-ext/src/call",
    "evm-ext/src/canonical",
    "evm-ext/src/code_cache.rs",
    "evm-ext/src/context.rs",
    "evm-ext/src/propose.rs",
    "evm-ext/src/queries",
    "evm-ext/src/recover.rs",
    "evm-ext/src/simulate",
    "evm-ext/src/test_utils",
    "evm-ext/src/trace",
    "protocol/precompiles/src/counting_host.rs",
    "protocol/precompiles/src/memory_host.rs",
    "protocol/semantics/src/mapping/explain.rs",
];
/// The unit tables that are compiled into the node.
const DATA: [&str; 2] = ["protocol/semantics/data/cefact.txt", "protocol/semantics/data/ucum-essence.xml"];
/// The length above which the snapshot has the hash of a value, in bytes.
const VALUE_BYTES_MAX: usize = 64;

/// A source file without its comments and tests.
struct Source {
    file: String,
    code: String,
}

fn collect(file: &str, sources: &mut Vec<Source>) {
    if EXEMPT.contains(&file) || file.ends_with("/tests") || file.ends_with("/tests.rs") {
        return;
    }
    if path(file).is_dir() {
        for entry in fs::read_dir(path(file)).unwrap() {
            collect(&format!("{file}/{}", entry.unwrap().file_name().display()), sources);
        }
        return;
    }
    let text = read(file);
    let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines().map(str::trim);
    let code = lines.filter(|line| !line.starts_with("//")).collect::<Vec<_>>().join("\n");
    sources.push(Source { file: file.to_owned(), code });
}

fn sources() -> Vec<Source> {
    let mut sources = Vec::new();
    CONSENSUS.iter().for_each(|file| collect(file, &mut sources));
    sources
}

/// Returns `NAME = value` for each constant and static in `code`.
fn constants(code: &str) -> Vec<String> {
    let starts = code.match_indices("const ").chain(code.match_indices("static "));
    let definition = |(at, keyword): (usize, &str)| {
        let (name, rest) = code[at + keyword.len()..].split_once(": ")?;
        let is_name = name != "_" && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
        let is_generic_parameter = code[..at].ends_with('<') || code[..at].ends_with(", ");
        let rest = rest.split_once(" =").filter(|_| is_name && !is_generic_parameter)?.1;
        // The statement ends at the first semicolon that ends a line outside of all brackets.
        let is_balanced = |value: &str| value.matches('{').count() == value.matches('}').count();
        let value = rest.match_indices(';').map(|(end, _)| rest.split_at(end));
        let (value, _) = value
            .filter(|(_, after)| *after == ";" || after.starts_with(";\n"))
            .find(|(value, _)| is_balanced(value))?;
        let value = value.split_whitespace().collect::<Vec<_>>().join(" ");
        Some(format!("{name} = {}", if value.len() > VALUE_BYTES_MAX { hash(&value) } else { value }))
    };
    starts.filter_map(definition).collect()
}

fn hash(text: &str) -> String {
    format!("hash {}", &keccak256(text).to_string()[..18])
}

#[test]
fn finds_constants_in_source_code() {
    let code = "const fn f(a: u8) -> &'static str {\nlet b = 1;\n}\nfn g<const N: usize>() {\nlet c = 2;\n}\n\
        const _: () = assert!(true);\npub const A: [u8; 2] =\n[0; 2];\nstatic B_2: u8 = {\nlet d = 3;\nd\n};";
    assert_eq!(constants(code), ["A = [0; 2]", "B_2 = { let d = 3; d }"]);
}

/// Storage layouts, encodings, tables and the limits of grammars are the same in all versions, so they are constants.
#[test]
fn constants_of_the_consensus_code_equal_their_snapshot() {
    let mut lines = DATA.map(|file| format!("{file} = {}\n", hash(&read(file)))).to_vec();
    for Source { file, code } in sources() {
        lines.extend(constants(&code).iter().map(|constant| format!("{file} {constant}\n")));
    }
    lines.sort();
    let file = "protocol/rules/snapshots/constants.txt";
    let advice = format!("A price or limit belongs in `Rules`. {PROCEDURE}");
    assert_file(file, &lines.concat(), &advice);
}

/// These names follow the newest version, so an old block would be executed differently after each release.
#[test]
fn block_execution_never_uses_the_newest_rules() {
    let newest =
        ["Rules::LATEST", "Mapping::compile(", "Batch::decode(", "instance_id(", "WorkCounter", "CountingMeter"];
    let mut uses = Vec::new();
    for Source { file, code } in sources() {
        if file.starts_with("protocol/precompiles/") || file.starts_with("evm-ext/") {
            let lines = code.lines().filter(|line| newest.iter().any(|name| line.contains(name)));
            uses.extend(lines.filter(|line| !line.contains("assert!(")).map(|line| format!("{file}: {line}")));
        }
    }
    uses.sort();
    let allowed = [
        // An outdated node answers queries about the block after its head.
        "evm-ext/src/version.rs",
        // Clients check a description before they send it.
        "protocol/precompiles/src/things/description/mod.rs",
    ];
    let files: Vec<_> = uses.iter().map(|line| line.split(':').next().unwrap()).collect();
    assert_eq!(files, allowed, "use the rules of the block, such as `frame.rules()`: {uses:#?}");
}
