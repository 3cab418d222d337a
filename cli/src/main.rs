//! The `pervade` binary.
use clap::FromArgMatches;
use pervade_cli::{
    cli::{self, Cli},
    exit::{self, EXIT_CODE_BROKEN_PIPE, EXIT_CODE_PANIC},
};
use pervade_host::may_be_private_key;
use std::{
    env,
    io::{self, Write},
    panic,
};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The jemalloc options. Freed memory stays for up to five seconds, so that the next block reuses it without page faults.
/// A thread then returns it to the operating system, even in an idle process. Buffers of 8 MiB or more return at once.
///
/// jemalloc reads this symbol as a `const char *` before its first allocation. `_RJEM_MALLOC_CONF` in the environment overrides it.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "jemalloc defines this symbol as weak so that the program can replace it")]
#[unsafe(export_name = "_rjem_malloc_conf")]
#[used]
pub static MALLOC_CONF: &[u8; 95] =
    b"dirty_decay_ms:5000,oversize_threshold:8388608,background_thread:true,max_background_threads:1\0";

/// The jemalloc options for systems without that thread, where an idle process would keep its freed memory.
#[cfg(not(target_os = "linux"))]
#[allow(unsafe_code, reason = "jemalloc defines this symbol as weak so that the program can replace it")]
#[unsafe(export_name = "_rjem_malloc_conf")]
#[used]
pub static MALLOC_CONF: &[u8; 47] = b"dirty_decay_ms:1000,oversize_threshold:1048576\0";

/// Configures the C allocator, which RocksDB uses. With its defaults, it held twice the memory that RocksDB was using.
#[cfg(target_env = "gnu")]
#[allow(unsafe_code, reason = "glibc has no other interface for these options")]
fn configure_c_allocator() {
    /// The size from which a freed buffer returns to the operating system at once.
    const MAPPED_BYTES_MIN: libc::c_int = 256 << 10;
    /// The number of arenas. Each keeps the memory that its threads have freed.
    const ARENAS_MAX: libc::c_int = 2;
    // SAFETY: `mallopt` only takes integers, and the only other thread is jemalloc's, which never uses the C allocator.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
        libc::mallopt(libc::M_ARENA_MAX, ARENAS_MAX);
    }
}

/// The size of alloy's cache of hashes, at 128 bytes each. It fits into a core's cache. With the default of 16 MiB, a
/// lookup takes about as long as a hash.
const KECCAK_CACHE_ENTRIES: usize = 4_096;

fn main() {
    let _ = alloy_primitives::utils::init_keccak_cache(KECCAK_CACHE_ENTRIES);
    #[cfg(target_env = "gnu")]
    configure_c_allocator();
    exit::exit_on_broken_pipe();
    // A panic that unwound out of `main` would run the static destructors that `exit` avoids.
    exit::exit(panic::catch_unwind(run).unwrap_or(EXIT_CODE_PANIC))
}

/// Returns the text of a usage error without the arguments that may be private keys, or `None` if it quotes none.
fn without_private_keys(error: &clap::Error) -> Option<String> {
    let arguments = Vec::from_iter(env::args_os().filter_map(|argument| argument.into_string().ok()));
    let keys = arguments.iter().flat_map(|argument| argument.split(['=', ','])).filter(|it| may_be_private_key(it));
    let text = error.to_string();
    let hidden = keys.fold(text.clone(), |text, key| text.replace(key, "<hidden>"));
    (hidden != text).then_some(hidden)
}

/// Runs the command and returns the exit code.
fn run() -> u8 {
    let cli = match cli::command().try_get_matches().and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            // This also prints `--help` and `--version`. Like clap, ignore a closed pipe.
            let _ = match without_private_keys(&error) {
                Some(text) => io::stderr().write_all(text.as_bytes()),
                None => error.print(),
            };
            return u8::try_from(error.exit_code()).unwrap_or(2);
        }
    };
    match cli::run(cli) {
        Ok(()) => 0,
        Err(error) if error.is_closed_pipe() => EXIT_CODE_BROKEN_PIPE,
        Err(error) => {
            eprintln!("pervade: {error}");
            error.exit_code()
        }
    }
}
