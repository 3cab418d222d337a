#!/usr/bin/env bash
# `scripts/install-deps.sh` in a minimal Debian, where it runs as root: scripts/in-debian.sh bookworm /src/tests/fresh/dependencies.sh
set -euo pipefail
passed=0 failed=0
check() { # check WHAT COMMAND...
  if "${@:2}"; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "FAILED: $1"
  fi
}
install() { # install STATUS-WANTED COMMAND...: what it says is in $said
  local status=0
  said=$("${@:2}" /src/scripts/install-deps.sh 2>&1) || status=$?
  echo "$said"
  [ "$status" -eq "$1" ]
}

# Not libclang, but a library that many machines have and that has nearly its name.
touch "/usr/lib/$(uname -m)-linux-gnu/libclang-cpp.so.14"
check 'without Rust it ends' install 1 env PATH=/usr/bin:/bin
check 'without Rust it says where to get it' grep -q rustup <<< "$said"
check 'without root and sudo it ends' install 1 setpriv --reuid=65534 --clear-groups
check 'without root and sudo it says the command' grep -q 'apt-get install .*libclang-dev' <<< "$said"
check 'it installs what is missing' install 0
check 'it says what is missing' grep -q '^missing: a C compiler, a C++20 compiler, make, libclang' <<< "$said"
check 'then nothing is missing' install 0
check 'then it says nothing' [ -z "$said" ]
check 'a libclang that does not load is missing' install 1 env LIBCLANG_PATH=/nowhere
check 'it says why' grep -q 'LIBCLANG_PATH, /nowhere' <<< "$said"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
