#!/usr/bin/env bash
# schnellru 0.2.4, crates.io.
# Standard:  none
# Guess:     A full LRU map with a memory limit evicts one entry for each new one, so it stays full.
# Behavior:  Deleted buckets use up the table's room. The map keeps evicting until it is half empty, and only then reclaims them.
# Output:    most entries: 28672; fewest afterwards: 14336
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cargo init --quiet --vcs none --name probe
cargo add --quiet schnellru@=0.2.4 --no-default-features
cat > src/main.rs <<'END'
use schnellru::{ByMemoryUsage, LruMap};

fn main() {
    let mut map = LruMap::with_seed(ByMemoryUsage::new(1 << 20), [1, 2, 3, 4]);
    let mut lengths = Vec::new();
    for key in 0..1_000_000_u64 {
        map.insert(key, key);
        lengths.push(map.len());
    }
    let (most, fewest) = (lengths.iter().max().unwrap(), lengths[100_000..].iter().min().unwrap());
    println!("most entries: {most}; fewest afterwards: {fewest}");
}
END
seen=$(CARGO_TARGET_DIR=$folder/target cargo run --quiet)
echo "$seen"
[ "$seen" = 'most entries: 28672; fewest afterwards: 14336' ]
