//! Finds the binary under test.
use eyre::{Context, bail};
use std::{env, path::PathBuf};

/// Returns the path of the `pervade` binary: `PERVADE_BIN` if it is set, or else the binary in the current target
/// directory.
///
/// # Errors
/// Returns an error if the binary does not exist. It must be built before the tests run, which `make test` does.
pub fn pervade_binary() -> eyre::Result<PathBuf> {
    if let Some(named) = env::var_os("PERVADE_BIN") {
        let path = PathBuf::from(named);
        return path.canonicalize().wrap_err_with(|| format!("PERVADE_BIN={}", path.display()));
    }
    // Tests run from `<target>/<profile>/deps`, binaries from `<target>/<profile>`.
    let this = env::current_exe().wrap_err("failed to locate the current executable")?;
    for dir in this.ancestors().skip(1).take(2) {
        let candidate = dir.join("pervade");
        if candidate.is_file() {
            return Ok(candidate);
        }
    }
    bail!("no `pervade` binary near {}; run `cargo build -p pervade-cli` or set PERVADE_BIN", this.display())
}
