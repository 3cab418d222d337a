#!/usr/bin/env bash
# Builds and tests the library and its example, and prints their memory requirements. Requires Rust and gcc.
#
#     check.sh        also builds for a Cortex-M4 and checks the code size (rustup installs the target)
#     check.sh URL    runs the example against a development node instead
set -euo pipefail
cd "$(dirname "$0")"
firmware=thumbv7em-none-eabihf
code_bytes_max=160000

passed=0 failed=0
check() {
  local name=$1
  shift
  if "$@"; then
    echo "ok   $name" && passed=$((passed + 1))
  else
    echo "FAIL $name" && failed=$((failed + 1))
  fi
}

target=${CARGO_TARGET_DIR:-target}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
lld=$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin/rust-lld
functions=$(grep -o 'pervade_[a-z_]*(' include/pervade.h | tr -d '(' | sort -u)

# link LIBRARY: links the parts of the library that a program needs if it calls every function in the header.
link() {
  # shellcheck disable=SC2046
  "$lld" -flavor gnu --gc-sections --unresolved-symbols=ignore-all --entry=0 $(sed 's/^/--undefined=/' <<<"$functions") "$1" -o "$work/linked"
}

cargo build --release --quiet
library=$target/release/libpervade.a
link "$library"
std_symbols=$(nm --demangle=rust "$work/linked" | grep -cE '\bstd::' || true)
imported=$(nm --undefined-only "$work/linked" | awk '{ print $2 }' | sort | tr '\n' ' ')
unexpected=$(tr ' ' '\n' <<<"$imported" | grep -vxE 'malloc|realloc|free|abort|mem(cpy|move|set|cmp)|bcmp|strlen|_Unwind_Resume|' || true)
check "symbols of Rust's std: $std_symbols" test "$std_symbols" -eq 0
check "required C symbols: $imported" test -z "$unexpected"

if [ $# -eq 0 ]; then
  rustup target list --installed | grep --quiet "$firmware" || rustup target add "$firmware"
  cargo build --release --quiet --target "$firmware"
  link "$target/$firmware/release/libpervade.a"
  code_bytes=0
  # Unwind tables are excluded, because the library never unwinds.
  for size in $(readelf --sections --wide "$work/linked" | sed 's/^ *\[ *[0-9]*\]//' | awk '$1 ~ /^\.(text|rodata|data|bss)/ { print $5 }'); do
    code_bytes=$((code_bytes + 16#$size))
  done
  check "code and constants on a Cortex-M4: $code_bytes bytes" test "$code_bytes" -lt "$code_bytes_max"
fi

cc=(cc -std=gnu11 -Wall -Wextra -Werror -Os -Iinclude -Wl,--gc-sections,-z,now)
"${cc[@]}" -pthread -Wl,--wrap=malloc,--wrap=realloc,--wrap=free check/check.c "$library" -o "$work/check"
counts=$("$work/check" check/chain.bin ../vectors/messages.jsonl | tee /dev/stderr | tail -1) || true
[[ $counts =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]] || { echo "check.c exited early" && exit 1; }
passed=$((passed + BASH_REMATCH[1])) failed=$((failed + BASH_REMATCH[2]))

"${cc[@]}" example/thermometer.c "$library" -o "$work/thermometer"
if [ $# -gt 0 ]; then
  url=$1
  send() { curl --silent --header 'content-type: application/json' --data @- "$url"; }
  request='{"jsonrpc":"2.0","id":1,"method":"eth_getTransactionCount","params":["0xa0Ee7A142d267C1f36714E4a8F75612F20a79720","latest"]}'
  nonce=$(send <<<"$request" | grep --only-matching '0x[0-9a-f]*')
  GENESIS_HASH=$(send <<<'{"jsonrpc":"2.0","id":1,"method":"pervade_signingDomain"}' | grep -oE '0x[0-9a-f]{64}')
  export GENESIS_HASH
  succeeds() { "$work/thermometer" "$1" "$2" | send | grep --quiet '"status":"0x1"'; }
  check "the example registers a thermometer" succeeds "$((nonce))" register
  check "the example publishes a reading" succeeds "$((nonce + 1))" 21.5
fi
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
