//! Checks the help of every command, and that the documentation names only commands and flags that exist.
use clap::{Command, value_parser};
use std::{
    fs,
    path::{Path, PathBuf},
    process,
};

/// The size of a screen.
const LINES_MAX: usize = 40;
const COLUMNS: usize = 100;

/// Returns the built definition of the command line.
pub fn root() -> Command {
    let mut root = pervade_cli::cli::command();
    root.build();
    root
}

/// Returns a command and all commands below it, each with its full name.
pub fn commands<'a>(command: &'a Command, name: &str) -> Vec<(String, &'a Command)> {
    let mut all = vec![(name.to_owned(), command)];
    for child in command.get_subcommands().filter(|child| child.get_name() != "help") {
        all.extend(commands(child, &format!("{name} {}", child.get_name())));
    }
    all
}

/// Returns the examples at the end of a command's help, without their heading and indentation.
pub fn examples(command: &Command) -> String {
    let text = command.get_after_help().unwrap().to_string();
    text.lines().skip(1).map(|line| format!("{}\n", &line[2..])).collect()
}

fn help(name: &str, flag: &str) -> String {
    let mut command = process::Command::new(env!("CARGO_BIN_EXE_pervade"));
    command.args(name.split(' ').skip(1)).arg(flag).env_clear().env("COLUMNS", COLUMNS.to_string());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{name} {flag}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn long_short_help_fits_a_screen_and_ends_with_an_example() {
    let mut faults = Vec::new();
    for (name, command) in commands(&root(), "pervade") {
        let text = help(&name, "-h");
        let examples = examples(command);
        // A terminal wraps the lines that clap does not, such as the usage.
        let height: usize = text.lines().map(|line| line.chars().count().div_ceil(COLUMNS).max(1)).sum();
        if height > LINES_MAX {
            faults.push(format!("{name} -h has {height} lines; move flags under a heading in help/topics.rs\n{text}"));
        }
        if !examples.starts_with(&name) || !examples.lines().all(|line| text.contains(line)) {
            faults.push(format!("{name} needs an example in help/examples.txt that fits {COLUMNS} columns"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn top_level_help_names_every_command() {
    let root = root();
    let short = help("pervade", "-h");
    let long = help("pervade", "--help");
    for name in root.get_subcommands().map(Command::get_name).filter(|name| *name != "help") {
        let entry = format!("\n  {name}  ");
        assert_eq!(long.matches(&entry).count(), 1, "{name} must be in one group in help/topics.rs");
        assert!([entry, format!(" {name},"), format!(", {name}\n")].iter().any(|it| short.contains(it)), "{name}");
    }
}

#[test]
fn the_long_help_groups_the_flags_that_apply_by_protocol() {
    let thing = help("pervade thing add", "--help");
    let fleet = help("pervade fleet add", "--help");
    assert!(thing.contains("\nModbus:\n      --register <") && !help("pervade thing add", "-h").contains("--timeout"));
    assert!(!fleet.contains("\nModbus:") && fleet.contains("--name-levels <") && !thing.contains("--name-levels <"));
}

/// Splits a command line into words, as a shell would, with valid values for the variables.
fn words(line: &str) -> Vec<String> {
    let address = format!("0x{}", "11".repeat(20));
    let hash = format!("0x{}", "22".repeat(32));
    let mut line = line.split(" >").next().unwrap().replace('"', "").replace("$CHECKPOINT", "1:$HASH");
    for (names, value) in [
        ("$ADDRESS $OLD $NEW", address.as_str()),
        ("$HASH $DATABASE $TABLE $KEY $CONSENT", hash.as_str()),
        ("$PEER", "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5"),
    ] {
        line = names.split(' ').fold(line, |line, name| line.replace(name, value));
    }
    let mut words = Vec::new();
    for (index, part) in line.split('\'').enumerate() {
        if index % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words
}

/// Makes the arguments whose parsers read a member file accept any name.
fn without_member_files(command: Command) -> Command {
    command.mut_subcommands(without_member_files).mut_args(|arg| {
        let reads_file = arg.is_positional() && ["founders", "validator", "peer"].contains(&arg.get_id().as_str());
        if reads_file { arg.value_parser(value_parser!(String)) } else { arg }
    })
}

#[test]
fn every_example_parses() {
    let mut parser = without_member_files(pervade_cli::cli::command());
    let mut faults = Vec::new();
    for line in include_str!("../../src/help/examples.txt").replace("\\\n", "").lines().filter(|it| !it.is_empty()) {
        if let Err(error) = parser.try_get_matches_from_mut(words(line)) {
            faults.push(format!("{line}\n{error}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn merged_commands_refuse_a_mix_of_their_jobs() {
    let mut parser = without_member_files(pervade_cli::cli::command());
    for line in [
        "governance propose upgrade",
        "governance propose upgrade 4",
        "governance propose upgrade --in 2d",
        "governance propose upgrade 4 --in 2d --cancel",
        "governance propose validator",
        "governance propose validator acme.member.json --remove $ADDRESS",
        "governance propose member acme $ADDRESS --expel",
        "fleet enroll urn:x kitchen --admit 1",
        "fleet enroll urn:x kitchen --admit-prefix urn:",
        "device verify sensor.json --receipt $HASH --account $ADDRESS",
        "thing add urn:x --mqtt mqtt://b/t --public --device-key ed25519:00",
        "thing add urn:x --mqtt mqtt://b/t --public --reader acme",
        "export --snapshot file 1 2",
        "import --snapshot file --trust-file",
    ] {
        assert!(parser.try_get_matches_from_mut(words(&format!("pervade {line}"))).is_err(), "{line}");
    }
}

/// Returns the first word after `pervade` that is neither a subcommand nor a flag of the command so far.
fn unknown_word<'a>(root: &Command, line: &'a str) -> Option<&'a str> {
    let is_name = |word: &str| word.starts_with(|c: char| c.is_ascii_lowercase()) && !word.contains(['.', '/', ':']);
    let line = line.split(['|', ';', '&', '#', '(', ')']).next().unwrap();
    let mut command = root;
    let mut is_in_path = true;
    for word in line.split_whitespace() {
        is_in_path &= command.has_subcommands() && is_name(word);
        if is_in_path {
            let Some(child) = command.find_subcommand(word) else { return Some(word) };
            command = child;
        } else if let Some(flag) = word.strip_prefix("--").and_then(|flag| flag.split('=').next())
            && !command.get_arguments().any(|arg| arg.get_long() == Some(flag))
        {
            return Some(word);
        }
    }
    None
}

/// Returns what follows each call of `pervade` in the code spans and shell blocks of a Markdown text.
fn calls(text: &str) -> Vec<String> {
    let mut calls = Vec::new();
    let mut language = None;
    for line in text.replace("\\\n", " ").lines().map(str::trim) {
        if let Some(info) = line.strip_prefix("```") {
            language = if language.is_none() { Some(info.to_owned()) } else { None };
        } else if language.is_none() {
            let spans = line.split('`').skip(1).step_by(2);
            calls.extend(spans.filter_map(|span| span.strip_prefix("pervade ")).map(str::to_owned));
        } else if language.as_ref().is_some_and(|language| language.starts_with("sh")) {
            for (start, name) in line.match_indices("pervade ") {
                let before = line[..start].trim_end();
                let marks = ["(", "|", "&&", ";", "until", "sudo", "bin/"];
                if before.is_empty() || marks.iter().any(|mark| before.ends_with(mark)) {
                    calls.push(line[start + name.len()..].to_owned());
                }
            }
        }
    }
    calls
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files.extend(markdown_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(path);
        }
    }
    files
}

#[test]
fn finds_unknown_commands_and_flags_in_markdown() {
    let text = "`pervade fleet list` and `pervade thing`\n```sh,test\nx=$(pervade status \\\n --yaml)\n\
                pervade thing show a --owner=b | grep --quiet c\n```\n```text\npervade is fine\n```\n";
    let root = root();
    let calls = calls(text);
    let unknown: Vec<_> = calls.iter().map(|call| unknown_word(&root, call)).collect();
    assert_eq!(unknown, [Some("list"), None, Some("--yaml"), None]);
}

#[test]
fn documentation_uses_only_existing_commands_and_flags() {
    let root = root();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = markdown_files(&repository.join("docs"));
    let readmes = ["", "sdk/c", "sdk/javascript", "sdk/python", "sdk/rust", "contracts", "contracts/terms"];
    files.extend(readmes.map(|directory| repository.join(directory).join("README.md")));
    files.extend(["ARCHITECTURE.md", "CONTRIBUTING.md"].map(|name| repository.join(name)));
    let mut faults = Vec::new();
    for file in files {
        for call in calls(&fs::read_to_string(&file).unwrap()) {
            let fault = |word| format!("{}: `{word}` is unknown in `pervade {call}`", file.display());
            faults.extend(unknown_word(&root, &call).map(fault));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
