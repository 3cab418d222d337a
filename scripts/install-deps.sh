#!/usr/bin/env bash
# Tries what a build needs, as the build itself will, and installs what fails: with apt on Debian and its kin; elsewhere it
# says what to install. `--tests`: also what the tests need; `--dist`: what packages are made with.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Trials: they fail where the build would, and say why.

c_compiler() {
  echo 'int main(void) { return 0; }' > "$work/main.c"
  ${CC:-cc} "$work/main.c" -o "$work/main" && "$work/main"
}

# RocksDB is C++20.
cxx_compiler() {
  printf '#include <span>\n#include <string>\nint main() { return std::string().size(); }\n' > "$work/main.cc"
  ${CXX:-c++} -std=c++20 "$work/main.cc" -o "$work/main" && "$work/main"
}

# jemalloc's sources come with a makefile.
make_program() {
  printf 'all:\n\t@true\n' | make -f -
}

# The bindings of RocksDB are made with libclang, which the build loads while it runs: the newest in the folders that the
# crate clang-sys looks through. It also needs headers of its own, which other packages have than the library.
libclang() {
  local folder file newest
  if [ -n "${LIBCLANG_PATH:-}" ]; then
    set -- "$LIBCLANG_PATH" "$(dirname "$LIBCLANG_PATH")"
  else
    set -- "$(llvm-config --prefix 2> /dev/null)"/lib* /usr/local/llvm*/lib* /usr/local/lib*/*/* /usr/local/lib*/* /usr/local/lib* /usr/lib*/*/* \
      /usr/lib*/* /usr/lib* "$(xcode-select --print-path 2> /dev/null)"{,/Toolchains/XcodeDefault.xctoolchain}/usr/lib /usr/local/opt/llvm*/lib
  fi
  newest=$(
    for folder; do
      for file in "$folder"/libclang{.so,.so.*,-*.so,-*.so.*,.dylib}; do
        case $file in *-cpp.*) ;; *) [ ! -f "$file" ] || echo "${file##*/} $file" ;; esac
      done
    done | sort -V | tail -1
  )
  [ -n "$newest" ] || { echo "there is no libclang${LIBCLANG_PATH:+ in LIBCLANG_PATH, $LIBCLANG_PATH}"; return 1; }
  cat > "$work/load.c" << 'END_OF_C'
#include <dlfcn.h>
#include <stdio.h>
int main(int count, char **arguments) {
  void *library = dlopen(arguments[1], RTLD_NOW);
  if (!library) return puts(dlerror()), 1;
  void *(*index)(int, int) = dlsym(library, "clang_createIndex");
  void *(*parse)(void *, char *, void *, int, void *, unsigned, unsigned) = dlsym(library, "clang_parseTranslationUnit");
  unsigned (*faults)(void *) = dlsym(library, "clang_getNumDiagnostics");
  void *unit = parse(index(0, 1), arguments[2], 0, 0, 0, 0, 0);
  return !unit || faults(unit);
}
END_OF_C
  printf '#include <%s>\n' stdarg.h stdbool.h stddef.h stdint.h > "$work/bindings.h"
  ${CC:-cc} "$work/load.c" -o "$work/load" -ldl
  SDKROOT=$(xcrun --show-sdk-path 2> /dev/null) "$work/load" "${newest#* }" "$work/bindings.h"
}

# Starts, with all its libraries, whatever it answers.
starts() {
  local status=0
  "$@" < /dev/null || status=$?
  [ "$status" -lt 126 ]
}

# Its own commands would leave Erlang's name server running.
rabbitmq() {
  [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] && erl -noshell -s erlang halt
}

# Cargo fetches the sources over TLS.
certificates() {
  cd "$root"
  cargo fetch --locked --offline --quiet 2> /dev/null && return
  cargo fetch --locked 2>&1 | tee "$work/fetched" || ! grep -q certificate "$work/fetched"
}

missing=() debian=() fedora=() arch=()
# need WHAT DEBIAN FEDORA ARCH TRIAL...: packages of three systems for what the trial tries.
need() {
  if ! ("${@:5}") > "$work/output" 2>&1; then
    missing+=("$1") debian+=($2) fedora+=($3) arch+=($4)
    cp "$work/output" "$work/why"
  fi
}

try_all() {
  missing=() debian=() fedora=() arch=()
  need 'a C compiler' 'gcc libc6-dev' gcc gcc c_compiler
  need 'a C++20 compiler' g++ gcc-c++ gcc cxx_compiler
  need make make make make make_program
  need libclang libclang-dev clang-devel clang libclang
  need 'certificates of web servers' ca-certificates ca-certificates ca-certificates certificates
  if [[ $1 = --dist || $1 = --tests ]] && command -v apt-get > /dev/null; then
    need "Debian's packaging tools" dpkg-dev dpkg-dev dpkg starts dpkg-shlibdeps --version
  fi
  [ "$1" != --dist ] || need jq jq jq jq starts jq --version
  [ "$1" = --tests ] || return 0
  need curl curl curl curl starts curl --version
  need node nodejs nodejs nodejs starts node --version
  need npm npm npm npm starts npm --version
  need "Python's venv" 'python3 python3-venv' python3 python python3 -c 'import ensurepip, venv'
  # Fresh machines to try things on.
  need mmdebstrap mmdebstrap mmdebstrap mmdebstrap starts mmdebstrap --version
  # Hosts in network namespaces, and links that lose packets.
  need ip iproute2 iproute iproute2 starts ip -V
  need nft nftables nftables nftables starts /usr/sbin/nft --version
  # A browser for the node's page.
  need Chromium chromium chromium chromium starts chromium --version
  # Servers that the gateway's bindings are tested against.
  need nginx nginx-light nginx nginx starts /usr/sbin/nginx -v
  need libcoap libcoap3-bin libcoap-utils libcoap starts coap-client-notls -h
  need mosquitto mosquitto mosquitto mosquitto starts /usr/sbin/mosquitto -h
  need "mosquitto's clients" mosquitto-clients mosquitto mosquitto starts mosquitto_pub --help
  # A hardware security module without hardware.
  need SoftHSM softhsm2 softhsm softhsm starts softhsm2-util --version
  # Hosts whose clock is wrong.
  need faketime faketime libfaketime libfaketime starts faketime --version
  # Reads the alert rules.
  need Prometheus prometheus golang-github-prometheus prometheus starts promtool --version
  need RabbitMQ rabbitmq-server rabbitmq-server rabbitmq rabbitmq
}

cd "$root"
rust_min=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
rust=$(rustc --version 2> /dev/null | cut -d ' ' -f 2) || rust=
if ! command -v cargo > /dev/null || [ "$(printf '%s\n' "$rust_min" "$rust" | sort -V | head -1)" != "$rust_min" ]; then
  echo "Rust $rust_min or newer is needed, and here is ${rust:-none}: install it with rustup (https://rustup.rs), then start again" >&2
  exit 1
fi

try_all "${1:-}"
[ "${#missing[@]}" -gt 0 ] || exit 0
list=$(printf ', %s' "${missing[@]}")
echo "missing: ${list:2}"
if ! command -v apt-get > /dev/null; then
  cat >&2 << END_OF_LIST
install them, then start again:
  Fedora  sudo dnf install $(printf '%s\n' "${fedora[@]}" | sort -u | xargs)
  Arch    sudo pacman -S --needed $(printf '%s\n' "${arch[@]}" | sort -u | xargs)
  macOS   xcode-select --install (enough for a build; tests and packages need Linux)
END_OF_LIST
  exit 1
fi
sudo=
if [ "$(id -u)" -ne 0 ]; then
  sudo=sudo
  if ! command -v sudo > /dev/null; then
    echo "install them as root, then start again: apt-get update && apt-get install ${debian[*]}" >&2
    exit 1
  fi
fi
echo "installing ${debian[*]}"
$sudo apt-get update -qq
$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${debian[@]}" > /dev/null

try_all "${1:-}"
if [ "${#missing[@]}" -gt 0 ]; then
  echo "${missing[${#missing[@]} - 1]} still fails:" >&2
  cat "$work/why" >&2
  exit 1
fi
