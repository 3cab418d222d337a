#!/usr/bin/env bash
# Checks the build dependencies and installs the missing ones with apt. On other systems, prints the command to install
# them. `--lint` adds what the linters need, `--tests` that and the test dependencies, and `--dist` the packaging tools.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each check uses a dependency in the same way as the build does.

c_compiler() {
  echo 'int main(void) { return 0; }' > "$work/main.c"
  ${CC:-cc} "$work/main.c" -o "$work/main" && "$work/main"
}

# RocksDB requires C++20.
cxx_compiler() {
  printf '#include <span>\n#include <string>\nint main() { return std::string().size(); }\n' > "$work/main.cc"
  ${CXX:-c++} -std=c++20 "$work/main.cc" -o "$work/main" && "$work/main"
}

# jemalloc is built with make.
make_program() {
  printf 'all:\n\t@true\n' | make -f -
}

# bindgen loads libclang at build time to generate the RocksDB bindings. This check finds the newest library in the
# directories that clang-sys searches. It also checks for clang's built-in headers, which are packaged separately.
libclang() {
  local directory file newest
  if [ -n "${LIBCLANG_PATH:-}" ]; then
    set -- "$LIBCLANG_PATH" "$(dirname "$LIBCLANG_PATH")"
  else
    set -- "$(llvm-config --prefix 2> /dev/null)"/lib* /usr/local/llvm*/lib* /usr/local/lib*/*/* /usr/local/lib*/* /usr/local/lib* /usr/lib*/*/* \
      /usr/lib*/* /usr/lib* "$(xcode-select --print-path 2> /dev/null)"{,/Toolchains/XcodeDefault.xctoolchain}/usr/lib /usr/local/opt/llvm*/lib
  fi
  newest=$(
    for directory; do
      for file in "$directory"/libclang{.so,.so.*,-*.so,-*.so.*,.dylib}; do
        case $file in *-cpp.*) ;; *) [ ! -f "$file" ] || echo "${file##*/} $file" ;; esac
      done
    done | sort -V | tail -1
  )
  [ -n "$newest" ] || { echo "libclang was not found${LIBCLANG_PATH:+ in LIBCLANG_PATH, $LIBCLANG_PATH}"; return 1; }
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

# Checks that a program and its libraries load, whatever its exit code.
starts() {
  local status=0
  "$@" < /dev/null || status=$?
  [ "$status" -lt 126 ]
}

# Debian keeps the server's programs outside the PATH.
postgresql() {
  starts psql --version && { compgen -G '/usr/lib/postgresql/*/bin/initdb' || [ -x /usr/bin/initdb ]; }
}

# RabbitMQ's own commands would leave the Erlang port mapper running.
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
# need NAME DEBIAN FEDORA ARCH CHECK...: runs the check. If it fails, records the packages for each distribution.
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
  need 'CA certificates' ca-certificates ca-certificates ca-certificates certificates
  if [[ $1 = --dist || $1 = --tests ]] && command -v apt-get > /dev/null; then
    need "Debian's packaging tools" dpkg-dev dpkg-dev dpkg starts dpkg-shlibdeps --version
  fi
  [ "$1" != --dist ] || need jq jq jq jq starts jq --version
  [[ $1 = --lint || $1 = --tests ]] || return 0
  need node nodejs nodejs nodejs starts node --version
  need npm npm npm npm starts npm --version
  need "Python's venv" 'python3 python3-venv' python3 python python3 -c 'import ensurepip, venv'
  need ShellCheck shellcheck ShellCheck shellcheck starts shellcheck --version
  [ "$1" = --tests ] || return 0
  need curl curl curl curl starts curl --version
  # Creates fresh Debian systems for tests.
  need mmdebstrap mmdebstrap mmdebstrap mmdebstrap starts mmdebstrap --version
  # Network namespaces and packet loss.
  need ip iproute2 iproute iproute2 starts ip -V
  need nft nftables nftables nftables starts /usr/sbin/nft --version
  # The browser for the explorer tests.
  need Chromium chromium chromium chromium starts chromium --version
  if grep -qsx ID=debian /etc/os-release; then
    need "Chromium's headless shell" chromium-headless-shell '' '' starts chromium-headless-shell --version
  fi
  # The servers for the gateway's protocol tests.
  need nginx nginx-light nginx nginx starts /usr/sbin/nginx -v
  need lighttpd lighttpd lighttpd lighttpd starts /usr/sbin/lighttpd -v
  need libcoap libcoap3-bin libcoap-utils libcoap starts coap-client-notls -h
  need mosquitto mosquitto mosquitto mosquitto starts /usr/sbin/mosquitto -h
  need "mosquitto's clients" mosquitto-clients mosquitto mosquitto starts mosquitto_pub --help
  # A software implementation of PKCS #11.
  need SoftHSM softhsm2 softhsm softhsm starts softhsm2-util --version
  # Simulates wrong clocks.
  need faketime faketime libfaketime libfaketime starts faketime --version
  # The guide to encrypted backups.
  need restic restic restic restic starts restic version
  # Tests the alert rules.
  need Prometheus prometheus golang-github-prometheus prometheus starts promtool --version
  # The target of the PostgreSQL sink, its pooler and certificate, and the Kafka consumer of the guide.
  need PostgreSQL postgresql postgresql-server postgresql postgresql
  need PgBouncer pgbouncer pgbouncer pgbouncer starts env PATH="$PATH:/usr/sbin" pgbouncer --version
  need OpenSSL openssl openssl openssl starts openssl version
  need kcat kcat kcat kcat starts kcat -V
  need RabbitMQ rabbitmq-server rabbitmq-server rabbitmq rabbitmq
}

cd "$root"
rust_min=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
rust=$(rustc --version 2> /dev/null | cut -d ' ' -f 2) || rust=
if ! command -v cargo > /dev/null || [ "$(printf '%s\n' "$rust_min" "$rust" | sort -V | head -1)" != "$rust_min" ]; then
  echo "Rust $rust_min or newer is required, but found ${rust:-none}. Install it with rustup (https://rustup.rs) and try again." >&2
  exit 1
fi

try_all "${1:-}"
[ "${#missing[@]}" -gt 0 ] || exit 0
list=$(printf ', %s' "${missing[@]}")
echo "missing: ${list:2}"
if ! command -v apt-get > /dev/null; then
  cat >&2 << END_OF_LIST
install them, then try again:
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
    echo "install them as root, then try again: apt-get update && apt-get install ${debian[*]}" >&2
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
