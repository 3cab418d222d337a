#!/usr/bin/env bash
# Tests `scripts/install-deps.sh` as root in a minimal Debian system:
#
#   scripts/in-debian.sh bookworm /src/tests/fresh/dependencies.sh
set -euo pipefail
passed=0 failed=0
check() { # check DESCRIPTION COMMAND...
  if "${@:2}"; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "FAILED: $1"
  fi
}
install() { # install EXPECTED-STATUS COMMAND...: stores the output in $output
  local status=0
  output=$("${@:2}" /src/scripts/install-deps.sh 2>&1) || status=$?
  echo "$output"
  [ "$status" -eq "$1" ]
}

# This common library has a similar name to libclang and must not be mistaken for it.
touch "/usr/lib/$(uname -m)-linux-gnu/libclang-cpp.so.14"
check 'fails without Rust' install 1 env PATH=/usr/bin:/bin
check 'explains how to install Rust' grep -q rustup <<< "$output"
check 'fails without root and sudo' install 1 setpriv --reuid=65534 --clear-groups
check 'prints the install command without root and sudo' grep -q 'apt-get install .*libclang-dev' <<< "$output"
check 'installs the missing packages' install 0
check 'lists the missing packages' grep -q '^missing: a C compiler, a C++20 compiler, make, libclang' <<< "$output"
check 'succeeds when nothing is missing' install 0
check 'prints nothing when nothing is missing' [ -z "$output" ]
check 'fails if libclang cannot be loaded' install 1 env LIBCLANG_PATH=/nowhere
check 'names the invalid LIBCLANG_PATH' grep -q 'LIBCLANG_PATH, /nowhere' <<< "$output"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
