# shellcheck shell=bash
# Runs, times and counts the phases of `.ci/run` and `.ci/before-release`. A script sources this file in the root of the
# repository, defines a function `plan`, and calls `run_plan "$@"`. A plan consists of these calls:
#
#     phase NAME COUNTER COMMAND...    runs a command
#     start NAME COUNTER COMMAND...    starts a command in the background
#     finish NAME...                   shows the output of such commands, and waits for them
#
# COUNTER says how to read the numbers of passed and failed checks. It names one of the `count_` functions below.
# A command that cannot run on this machine ends with the line `skipped: REASON`.

# The target directory is outside the clone, so that later runs only compile what has changed.
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${PERVADE_TARGET_DIR:-$HOME/.cache/pervade/target}}
export PERVADE_CLIENTS_VENV=${PERVADE_CLIENTS_VENV:-$HOME/.cache/pervade/clients-venv}
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} CARGO_TERM_COLOR=never
# Cargo compiles RocksDB again whenever the path in CXX changes. This path follows the script's content, not the clone.
if [ -z "${CXX:-}" ]; then
  CXX=$(realpath --canonicalize-missing "$CARGO_TARGET_DIR")/cxx-$(sha256sum scripts/rocksdb-unity-cxx | head -c 12)
  install -D --compare scripts/rocksdb-unity-cxx "$CXX"
  export CXX
fi
export PERVADE_SOLC_CACHE=${PERVADE_SOLC_CACHE:-$HOME/.cache/pervade/solc}
# Lint during the build. A separate `cargo clippy` would process all dependencies a second time.
RUSTC_WORKSPACE_WRAPPER=$(rustc --print sysroot)/bin/clippy-driver
export RUSTC_WORKSPACE_WRAPPER CLIPPY_ARGS=-Dwarnings

# A phase NAME has the files NAME.log and NAME.result in this directory.
work=$(mktemp -d)
trap 'wait; rm -rf "$work"' EXIT
total_passed=0
total_failed=0
declare -A is_selected counter_of process_of

# Each counter reads a log, and prints lines of the form `PASSED FAILED`, which are added up.

# The whole command is one check, which `record` turns into a failure if the exit status says so.
count_status() { echo '1 0'; }

# The last line that starts with `N passed, N failed`.
count_summary() { sed -nE 's/^([0-9]+) passed, ([0-9]+) failed.*/\1 \2/p' | tail -1; }

# The output of docs/test-commands.sh.
count_blocks() { sed -nE 's/^ok .*/1 0/p; s/^FAILED .*/0 1/p'; }

# The summary of nextest, such as `9 tests run: 7 passed (1 slow), 1 failed, 1 timed out`, and those of `cargo test`.
count_tests() {
  sed -nE 's/^ *Summary .* tests? run: //p; s/^test result: [^ ]+ //p' |
    grep -oE '[0-9]+ (passed|failed|timed out|exec failed)' | awk '{ print ($2 == "passed" ? $1 " 0" : "0 " $1) }'
}

# bounded MINUTES COMMAND...: runs an installer or a generator, and starts it once more if it hangs. A download can
# stall, and Node.js can deadlock as it exits (nodejs/node#54918). A command that fails is not repeated.
bounded() {
  local attempt status
  for attempt in 1 2; do
    timeout "$1m" "${@:2}"
    status=$?
    [ "$status" -eq 124 ] || break
    echo "attempt $attempt of \`${*:2}\` did not end within $1 minutes"
  done
  return "$status"
}

phase() {
  [ -n "${is_selected[$1]:-}" ] || return 0
  printf '\n=== %s\n' "$1"
  measure "$1" "${@:3}" 2>&1 | tee "$work/$1.log"
  record "$1" "$2"
}

start() {
  [ -n "${is_selected[$1]:-}" ] || return 0
  touch "$work/$1.log"
  measure "$1" "${@:3}" > "$work/$1.log" 2>&1 &
  process_of[$1]=$!
  counter_of[$1]=$2
}

finish() {
  local name
  for name; do
    [ -n "${process_of[$name]:-}" ] || continue
    printf '\n=== %s\n' "$name"
    tail --lines +1 --follow --pid "${process_of[$name]}" "$work/$name.log"
    unset "process_of[$name]"
    record "$name" "${counter_of[$name]}"
  done
}

# measure NAME COMMAND...: runs the command, and saves its exit status, its start, its duration and its CPU time.
# Phases overlap, so only the CPU time shows what each one costs. It lacks the processes for which nobody has waited.
measure() {
  local started=$SECONDS TIMEFORMAT='%0U + %0S'
  { time ("${@:2}" 2>&3 3>&-); } 3>&2 2> "$work/$1.cpu"
  echo "$? $started $((SECONDS - started)) $(($(tail -1 "$work/$1.cpu")))" > "$work/$1.result"
}

# record NAME COUNTER: adds a phase that has ended to the totals and the table.
record() {
  local log=$work/$1.log status=killed started=0 seconds=0 cpu=0 passed failed note=''
  [ ! -s "$work/$1.result" ] || read -r status started seconds cpu < "$work/$1.result"
  read -r passed failed < <("count_$2" < "$log" | awk '{ passed += $1; failed += $2 } END { print passed + 0, failed + 0 }')

  if [ "$status" != 0 ]; then
    # The command may have ended before it could report a failed check.
    [ "$failed" -gt 0 ] || failed=1
    [ "$2" != status ] || passed=0
  elif [[ $(tail -1 "$log") == skipped:* ]]; then
    passed=0
    note=$(tail -1 "$log")
  elif [ $((passed + failed)) -eq 0 ]; then
    failed=1
    note='ran no check'
  fi

  total_passed=$((total_passed + passed))
  total_failed=$((total_failed + failed))
  echo "=== $1: status $status after $seconds s and $cpu s of CPU time, $passed passed, $failed failed"
  row "$1" "$(minutes "$started")" "$(minutes "$seconds")" "$(minutes "$cpu")" "$passed" "$failed" "$note" \
    >> "$work/table"
  [ "$failed" -eq 0 ] || failures "$log" | sed "s/^/$1: /" >> "$work/failures"
}

# Prints the failures in a log, each with the lines that follow it, or else the end of the log.
failures() {
  local pattern='^ *(FAIL(ED)?|TIMEOUT|ABORT|SIG[A-Z]+) |^error|panicked at |ended early with status|^the node '
  local lines
  lines=$(grep --text --extended-regexp --after-context 4 "$pattern" "$1" | head -60)
  echo "${lines:-$(tail -20 "$1")}"
}

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

row() { printf '%-16s %7s %7s %7s %7s %7s%s\n' "${@:1:6}" "${7:+  $7}"; }

# Prints the names of the plan's phases, without running them.
# shellcheck disable=SC2317,SC2329 # The plan calls these functions.
list_phases() (
  phase() { echo "$1"; }
  start() { echo "$1"; }
  finish() { :; }
  plan
)

# run_plan [NAME...]: installs the dependencies, runs the named phases or all of them, and prints the results.
run_plan() {
  local names name
  mapfile -t names < <(list_phases)
  [ $# -gt 0 ] || set -- "${names[@]}"
  for name; do
    if [[ " ${names[*]} " != *" $name "* ]]; then
      echo "usage: $0 [PHASE...], where the phases are: ${names[*]}" >&2
      return 2
    fi
    is_selected[$name]=yes
  done

  is_selected[dependencies]=yes
  phase dependencies status scripts/install-deps.sh --tests
  [ "$total_failed" -gt 0 ] || plan
  finish "${names[@]}"

  if [ "$total_failed" -gt 0 ]; then
    printf '\n=== failures\n'
    cat "$work/failures"
  fi
  echo
  row phase start time cpu passed failed
  cat "$work/table"
  echo
  echo "total time: $SECONDS s"
  echo "$total_passed passed, $total_failed failed"
  [ "$total_failed" -eq 0 ]
}
