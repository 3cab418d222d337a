//! Checks that the documentation matches the node's genesis fields and metrics, and that its links resolve. The
//! `rpc` and `cli` crates generate the references of the methods, commands and settings.
use pervade_chainspec::{PervadeConfig, Rules, ValidatorConfig, params};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// Collects the files with the given extension under a directory.
fn files(directory: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display())) {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files(&path, extension, found);
        } else if path.extension().is_some_and(|found| found == extension) {
            found.push(path);
        }
    }
}

/// Returns the concatenated sources of a crate.
fn source(package: &str) -> String {
    let mut found = Vec::new();
    files(&root().join(package).join("src"), "rs", &mut found);
    found.iter().map(|file| fs::read_to_string(file).expect("a source can be read")).collect()
}

fn difference(left: &BTreeSet<String>, right: &BTreeSet<String>) -> Vec<String> {
    left.difference(right).cloned().collect()
}

fn assert_same(documented: &BTreeSet<String>, actual: &BTreeSet<String>, file: &str) {
    let missing = difference(actual, documented);
    assert!(missing.is_empty(), "{file} does not document {missing:?}");
    let stale = difference(documented, actual);
    assert!(stale.is_empty(), "{file} documents items that do not exist: {stale:?}");
}

#[test]
fn genesis_reference_documents_every_field() {
    let validator = ValidatorConfig { account: params::THINGS_ADDRESS, public_key: vec![2; 33].into(), power: 1 };
    let config = PervadeConfig::new(vec![validator], params::GAS_LIMIT_DEFAULT);
    let section = serde_json::to_value(config).expect("the section is JSON");
    let text = read("docs/reference/genesis.md");
    for field in section.as_object().expect("an object").keys() {
        assert!(text.contains(&format!("\n| `{field}` |")), "docs/reference/genesis.md lacks {field}");
    }
    for field in section["validators"][0].as_object().expect("an object").keys() {
        assert!(
            text.contains(&format!("| `validators[].{field}` |")),
            "docs/reference/genesis.md lacks validators[].{field}"
        );
    }
}

#[test]
fn genesis_reference_states_protocol_limits() {
    let text = read("docs/reference/genesis.md");
    for (field, limits) in [
        ("blockPeriodMs", vec![params::BLOCK_PERIOD_MS_DEFAULT, Rules::LATEST.limits.block_period_ms_max]),
        (
            "emptyBlockPeriodMs",
            vec![params::EMPTY_BLOCK_PERIOD_MS_DEFAULT, Rules::LATEST.limits.empty_block_period_ms_max],
        ),
        ("gasLimit", vec![Rules::LATEST.limits.gas_limit_min, Rules::LATEST.limits.gas_limit_max]),
        ("transactionGasLimit", vec![params::TRANSACTION_GAS_MAX, Rules::LATEST.limits.transaction_gas_limit_max]),
        ("validators", vec![params::VALIDATORS_MAX as u64]),
        ("baseFee", vec![params::BASE_FEE_MINIMUM_DEFAULT]),
        (
            "systemGasSharePercent",
            vec![
                params::SYSTEM_GAS_SHARE_PERCENT_DEFAULT,
                Rules::LATEST.limits.system_gas_share_percent_min,
                Rules::LATEST.limits.system_gas_share_percent_max,
            ],
        ),
    ] {
        let rows: Vec<_> = text.lines().filter(|line| line.starts_with(&format!("| `{field}` |"))).collect();
        for limit in limits {
            assert!(
                rows.iter().any(|row| row.contains(&limit.to_string())),
                "docs/reference/genesis.md: {field} lacks {limit}"
            );
        }
    }
    for account in [params::SYSTEM_ACCOUNT.to_string(), params::GOVERNANCE_ADDRESS.to_string()] {
        assert!(
            read("docs/specification/blocks.md").contains(&account),
            "docs/specification/blocks.md lacks {account}"
        );
    }
}

#[test]
fn metrics_reference_matches_recorded_metrics() {
    let source: String = [
        "storage",
        "host",
        "txpool",
        "rpc",
        "evm-ext",
        "p2p",
        "gateway/bindings",
        "gateway/journal",
        "gateway/service",
        "node",
        "private/sync",
        "agreements/agent",
        "history/query",
    ]
    .map(source)
    .concat();
    let recorded = |name: &str| source.split(&format!("{name}!(\"")).skip(1).map(until_quote).collect::<Vec<_>>();
    let actual = ["gauge", "counter", "histogram"].iter().flat_map(|kind| recorded(kind)).collect();
    let text = read("docs/reference/metrics.md");
    let rows = text.lines().filter(|line| line.starts_with("| `") && !line.starts_with("| `/"));
    let names = rows.filter_map(|row| row.split('|').nth(1)).flat_map(|cell| cell.split('`').skip(1).step_by(2));
    assert_same(&names.map(str::to_owned).collect(), &actual, "docs/reference/metrics.md");
}

fn until_quote(text: &str) -> String {
    text.split('"').next().unwrap_or_default().to_owned()
}

#[test]
fn database_reference_quotes_the_freight_example() {
    let example = read("contracts/examples/Freight.sol");
    let contract = example.split_once("\ncontract ").expect("a contract").1;
    assert!(
        read("docs/reference/contract-database.md").contains(contract),
        "docs/reference/contract-database.md does not match contracts/examples/Freight.sol"
    );
}

/// Returns the anchors that GitHub and mdBook generate for the headings of a Markdown document.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut in_code_block = false;
    for line in text.lines() {
        in_code_block ^= line.trim_start().starts_with("```");
        if in_code_block || !line.starts_with('#') {
            continue;
        }
        let heading = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let slug: String = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect();
        // Repeated headings get the suffixes -1, -2 and so on.
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
    anchors
}

#[test]
fn derives_anchors_from_headings() {
    let text = "# 1. Run `eth_call`\n```sh\n# a comment\n```\n## Limits\n### Limits\n";
    assert_eq!(anchors(text), ["1-run-eth_call", "limits", "limits-1"].map(str::to_owned).into());
}

#[test]
fn readme_presents_the_system_of_the_paper_before_agreements() {
    let readme = read("README.md");
    let (start, _) = readme.split_once("docs/understand/agreements.md").unwrap();
    let ideas = ["Thing Communication", "Contract Database", "Interoperability Support"];
    for idea in ideas {
        assert!(read("docs/understand/paper.md").contains(idea), "the page on the paper lacks {idea}");
    }
    let addresses = [params::THINGS_ADDRESS, params::CONTRACT_DATABASE_ADDRESS, params::SEMANTICS_ADDRESS];
    for (idea, address) in ideas.into_iter().zip(addresses) {
        let row = start.lines().find(|line| line.starts_with(&format!("| {idea} |"))).unwrap_or_default();
        let address = format!("{address:x}");
        assert!(row.contains(&format!("`0x{}`", address.trim_start_matches('0'))), "{idea}: {row}");
    }
    let chain_id = format!("| Chain ID | {} |", params::DEV_CHAIN_ID);
    for text in ["precompile", "```solidity", "## Connect a wallet", &chain_id] {
        assert!(start.contains(text), "the README lacks {text} before its second example");
    }
}

#[test]
fn links_and_anchors_resolve() {
    let top_level = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md"];
    let mut documents = top_level.map(|file| root().join(file)).to_vec();
    files(&root().join("docs"), "md", &mut documents);
    let contents = |path: &Path| fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut broken = Vec::new();
    for document in documents {
        let text = contents(&document);
        let prose: String = text.split("\n```").step_by(2).collect();
        let links = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let directory = document.parent().expect("a document is in a directory");
            let target = if file.is_empty() { document.clone() } else { directory.join(file) };
            let is_markdown = target.extension().is_some_and(|extension| extension == "md");
            if !target.exists() {
                broken.push(format!("{}: {link}: no such file", document.display()));
            } else if is_markdown && !anchor.is_empty() && !anchors(&contents(&target)).contains(anchor) {
                broken.push(format!("{}: {link}: no such heading", document.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
