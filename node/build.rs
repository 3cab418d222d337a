//! Tells `pervade --version` which commit and target a binary is of. Development builds name no commit: they would be
//! compiled anew after each. Lets the linker make a release smaller where it can.
use std::{env, fs, path::Path, process::Command};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=PERVADE_COMMIT");
    let target = env::var("TARGET").unwrap_or_default();
    let release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let built_from = match env::var("PERVADE_COMMIT").ok().or_else(|| release.then(head).flatten()) {
        Some(commit) => commit,
        None if release => "unknown commit".into(),
        None => "development build".into(),
    };
    println!("cargo::rustc-env=PERVADE_VERSION={} ({built_from}, {target})", env!("CARGO_PKG_VERSION"));
    if release && env::var("HOST").is_ok_and(|host| host == target) {
        // Relocations as bitmaps need glibc 2.36; folding equal functions, and equal ends of strings, needs lld.
        for option in ["-Wl,-z,pack-relative-relocs", "-Wl,--icf=all", "-Wl,-O2"] {
            if is_linked_and_runs(option).unwrap_or(false) {
                println!("cargo::rustc-link-arg-bins={option}");
            }
        }
    }
}

/// Whether an empty program that is linked with this option runs here.
fn is_linked_and_runs(option: &str) -> Option<bool> {
    let program = Path::new(&env::var_os("OUT_DIR")?).join("trial");
    let source = program.with_extension("rs");
    fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.args(env::var("CARGO_ENCODED_RUSTFLAGS").ok()?.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    let linked = rustc.arg(&source).arg(format!("-Clink-arg={option}")).arg("-o").arg(&program).output().ok()?;
    Some(linked.status.success() && Command::new(program).output().ok()?.status.success())
}

/// The commit that is checked out; `None` outside of a clone, or without git.
fn head() -> Option<String> {
    // Grows with each commit and checkout.
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]).filter(|log| Path::new(log).exists()) {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
