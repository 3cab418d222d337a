//! The layout of `pervade --help`, which groups the commands by job. Clap has headings only for flags.
use clap::Command;

/// The width at which help text wraps on a wide terminal.
pub(crate) const WIDTH_MAX: usize = 120;

/// The headings and their commands, in the order in which they are shown.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["devnet", "status"]),
    ("Connect devices", &["thing", "fleet", "mapping", "explain", "gateway", "device"]),
    ("Write and use contracts", &["new-contract", "agreement", "tables", "register-abi"]),
    ("Share and verify readings", &["readings", "sink", "private", "verify"]),
    ("Set up and govern a network", &["keys", "genesis", "testnet", "member", "governance", "fund", "recovery"]),
    (
        "Operate a node",
        &["node", "admin", "signer", "backup", "restore", "datadir", "snapshot", "checkpoint", "import", "export"],
    ),
    ("Set up your shell", &["completions", "man"]),
];

/// Returns a help template that lists the subcommands of `parent` in groups.
pub(crate) fn template(parent: &Command) -> String {
    let style = parent.get_styles().get_header();
    // Clap aligns each list on its own, so the names are padded to a common width.
    let width = parent.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut sections = vec!["{about-with-newline}".to_owned(), "{usage-heading} {usage}\n".to_owned()];
    for (heading, names) in GROUPS {
        let entries = names.iter().filter_map(|name| {
            let about = parent.find_subcommand(name)?.get_about()?.clone();
            Some(Command::new(format!("{name:<width$}")).about(about))
        });
        let mut group = Command::new("group")
            .disable_help_subcommand(true)
            .max_term_width(WIDTH_MAX)
            .help_template(format!("{style}{heading}:{style:#}\n{{subcommands}}"))
            .subcommands(entries);
        sections.push(group.render_help().ansi().to_string());
    }
    sections.push(format!("{style}Options:{style:#}\n{{options}}"));
    sections.join("\n")
}
