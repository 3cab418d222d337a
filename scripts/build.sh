#!/usr/bin/env bash
# `cargo build` that says each half minute how far it is, and roughly how long the rest will take:
#
#   build.sh --workspace | --package NAME [--release] [ARGUMENTS]
#
# What cargo prints stays as it is, and nothing that goes wrong in here ends a build.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
every_s=${PROGRESS_S:-30}
# Seconds of a processor: a library, a crate of this workspace, each of the parts that scripts/c++ makes of RocksDB.
library_s=1 own_s=40 part_s=100 parts=2

packages=(--workspace) profile=debug edges=normal,build previous=
for argument; do
  if [ "$previous" = --package ]; then packages=(--package "$argument"); fi
  if [ "$argument" = --release ]; then profile=release; fi
  if [ "$argument" = --all-targets ]; then edges=normal,build,dev; fi
  previous=$argument
done
crates=$(cargo tree --locked --offline --edges "$edges" --prefix none "${packages[@]}" 2> /dev/null | awk '{ print $1, $2, $3 ~ "^[(]/" }' | sort -u)
libraries=$(grep -c ' 0$' <<< "$crates")
total_s=$((libraries * library_s + $(grep -c ' 1$' <<< "$crates") * own_s + parts * part_s))
done_s=0 compiled=0

parts_begun() { # since the build began
  find "${CARGO_TARGET_DIR:-target}/$profile/build" -path '*librocksdb-sys*' -name '*.unit.cc' -newer "$begin" 2> /dev/null
}

say() {
  local unit age_s parts_now=0 now_s=$done_s left=
  while read -r unit; do
    age_s=$(($(date +%s) - $(date -r "$unit" +%s)))
    if [ -s "${unit%.unit.cc}.o" ]; then parts_now=$((parts_now + 1)) age_s=$part_s; fi
    now_s=$((now_s + (age_s < part_s ? age_s : part_s)))
  done < <(parts_begun)
  if [ $((now_s * 20)) -gt "$total_s" ] && [ "$now_s" -lt "$total_s" ]; then
    left=", about $(((SECONDS * (total_s - now_s) / now_s + 59) / 60)) min to go"
  fi
  [ ! -t 2 ] || printf '\r\033[K' >&2
  printf '%12s %s\n' Progress "$compiled of $libraries libraries, $parts_now of $parts parts of RocksDB$left" >&2
}

# Reads cargo's messages, one a line: what was compiled, and what was there already (fresh).
follow() {
  local message package seen=' ' status weight_s next_s=$every_s
  while :; do
    IFS= read -r -t 5 message
    status=$?
    case $message in
      *'"reason":"build-script-executed"'*'#librocksdb-sys@'*) [ -n "$(parts_begun)" ] || total_s=$((total_s - parts * part_s)) ;;
      *'"kind":["lib"]'* | *'"kind":["proc-macro"]'*)
        package=${message#*'"package_id":"'}
        package=${package%%'"'*}
        case $package in
          path+*) weight_s=$own_s ;;
          *)
            weight_s=$library_s
            # Some are compiled twice: for the program, and for what runs in the build.
            case $seen in *" $package "*) ;; *) seen+="$package " compiled=$((compiled + 1)) ;; esac
            ;;
        esac
        case $message in *'"fresh":true'*) total_s=$((total_s - weight_s)) ;; *) done_s=$((done_s + weight_s)) ;; esac
        ;;
    esac
    # Above 128: no message came in time.
    [ "$status" -eq 0 ] || [ "$status" -gt 128 ] || break
    if [ "$SECONDS" -ge "$next_s" ]; then
      say
      next_s=$((SECONDS + every_s))
    fi
  done
  cat > /dev/null
}

begin=$(mktemp)
trap 'rm -f "$begin"' EXIT
cargo build --message-format json-render-diagnostics "$@" | follow
exit "${PIPESTATUS[0]}"
