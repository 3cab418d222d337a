//! Searches the crate's sources for constructs that could differ between nodes: floating-point types, `HashMap` and
//! debug formatting. This backs up the Clippy lints.
use std::{fs, path::Path};

/// Collects the files under `dir` whose contents match `is_forbidden`.
fn search(dir: &Path, is_forbidden: fn(&str) -> bool, found: &mut Vec<String>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            search(&path, is_forbidden, found);
        } else if is_forbidden(&fs::read_to_string(&path).unwrap()) {
            found.push(path.display().to_string());
        }
    }
}

fn found(is_forbidden: fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    search(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), is_forbidden, &mut found);
    found
}

#[test]
fn no_source_names_a_floating_point_type() {
    let has_floats = |text: &str| {
        let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
        words.any(|word| matches!(word, "f32" | "f64" | "HashMap"))
    };
    assert_eq!(found(has_floats), Vec::<String>::new());
}

/// The escaping of `{:?}` depends on the compiler's Unicode version, and error messages must be deterministic.
#[test]
fn no_message_uses_debug_formatting() {
    let uses_debug_format = |text: &str| {
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        let is_test = text.contains("#[test]") && code.len() == text.len();
        !is_test && code.lines().any(|line| line.contains(":?}") && !line.trim_start().starts_with("//"))
    };
    assert_eq!(found(uses_debug_format), Vec::<String>::new());
}
