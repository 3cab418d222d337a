//! Builds the shim library that is preloaded into the node.
use eyre::{Context, ensure};
use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

/// The compiled shim library, in a temporary directory that is deleted on drop.
#[derive(Debug)]
pub struct Shim {
    dir: tempfile::TempDir,
}

impl Shim {
    /// Returns the path of the library, for use in `LD_PRELOAD`.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join("shim.so")
    }
}

/// Compiles `tests/powerloss/shim.c` with the system C compiler.
///
/// # Errors
/// Returns an error if the compiler is missing or the compilation fails.
pub fn build_shim() -> eyre::Result<Shim> {
    let shim = Shim { dir: tempfile::tempdir()? };
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("powerloss/shim.c");
    let output = Command::new("cc")
        .args(["-O2", "-Wall", "-Wextra", "-Werror", "-fPIC", "-shared", "-o"])
        .arg(shim.path())
        .arg(source)
        .args(["-ldl", "-lpthread"])
        .output()
        .wrap_err("failed to run the C compiler `cc`")?;
    ensure!(output.status.success(), "cc: {}", String::from_utf8_lossy(&output.stderr));
    Ok(shim)
}
