# A minimal test runner for the shell clients. A step is a function, and it fails if any of its commands fails.
passed=0
failed=0

# step NAME FUNCTION
step() {
  local output status
  # This must not be the condition of an `if`, where bash ignores `set -e`.
  output=$(set -euo pipefail; "$2" 2>&1)
  status=$?
  if [ "$status" -eq 0 ]; then
    passed=$((passed + 1))
    echo "ok   $1"
  else
    failed=$((failed + 1))
    echo "FAIL $1: $output"
  fi
}

# equal GOT WANT
equal() {
  [ "$1" = "$2" ] || { echo "got '$1', want '$2'"; return 1; }
}

finish() {
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}
