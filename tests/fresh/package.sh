#!/usr/bin/env bash
# Installs, starts, upgrades and removes a Debian package. Run it on a disposable machine, because it adds a user and
# writes to /etc.
#
#     package.sh FILE.deb
set -euo pipefail
package=$(realpath "$1")
work=$(mktemp -d)
node=
trap '[ -z "$node" ] || kill "$node" 2> /dev/null || true; wait; rm -rf "$work"' EXIT
fail() {
  echo "FAILED: $1"
  [ ! -f "$work/log" ] || tail -20 "$work/log"
  exit 1
}

install_package() {
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$1" > "$work/apt" 2>&1 || { cat "$work/apt"; fail "apt failed to install $1"; }
}

unit() {
  sed -n "s/^$1=//p" /usr/lib/systemd/system/pervade.service
}

start() { # Starts the node as systemd would, using the settings in the unit file.
  local state
  state=/var/lib/$(unit StateDirectory)
  install -d -o "$(unit User)" -g "$(unit User)" -m "$(unit StateDirectoryMode)" "$state"
  install -d -o "$(unit User)" -g "$(unit User)" "/run/$(unit RuntimeDirectory)"
  (
    cd "$(unit WorkingDirectory)"
    # The unit's values are deliberately split into words, as systemd does.
    # shellcheck disable=SC2046
    exec setpriv --reuid="$(unit User)" --regid="$(unit User)" --init-groups env $(unit Environment) $(unit ExecStart)
  ) > "$work/log" 2>&1 &
  node=$!
  for _ in $(seq 600); do
    [ "$(height)" -ge 0 ] && return
    kill -0 "$node" 2> /dev/null || fail 'the node exited'
    sleep 0.1
  done
  fail 'the node is not responding'
}

stop() {
  kill -TERM "$node"
  wait "$node" || fail "the node exited with status $?"
  node=
}

height() { # Prints the latest block number, or -1 if the node does not respond.
  local response
  response=$(curl --silent --header 'content-type: application/json' --data '{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber","params":[]}' http://127.0.0.1:8545) || { echo -1; return; }
  printf '%d\n' "$(grep -o '0x[0-9a-f]*' <<< "$response")"
}

if [ -z "${ISOLATED:-}" ]; then
  apt-get update -qq
  install_package curl
  install_package iproute2
  install_package fish
  install_package "$package"
  # Continue in a new network namespace, where the node's ports are free.
  ISOLATED=1 exec unshare --net "$0" "$package"
fi
ip link set lo up
pervade --version
[ "$(stat -c '%U %a' /var/lib/pervade)" = 'pervade 750' ] || fail 'the state directory has the wrong owner or mode'
man_page=$(dpkg -L pervade | grep '/pervade-node.1.gz$') && [ -s "$man_page" ] || fail 'the man page is missing'
[[ $(fish -c 'complete -C"pervade --log.format json no"') = node* ]] || fail 'fish completions do not work'

pervade testnet init --validators 1 --dir "$work/network" --empty-block-period-ms 200 > /dev/null
# These steps follow docs/start/install.md.
cp -p "$work"/network/node0/* /etc/pervade/
chown pervade: /etc/pervade/*
start
while [ "$(height)" -lt 3 ]; do
  kill -0 "$node" || fail 'the node exited'
  sleep 0.1
done
stop
before=$(find /etc/pervade /var/lib/pervade -type f | sort | xargs sha256sum)

echo 'upgrade'
dpkg-deb --raw-extract "$package" "$work/next"
sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
dpkg-deb --root-owner-group --build -Znone "$work/next" "$work/next.deb" > /dev/null
install_package "$work/next.deb"
[ "$before" = "$(find /etc/pervade /var/lib/pervade -type f | sort | xargs sha256sum)" ] || fail 'the upgrade changed node files'
start
[ "$(height)" -ge 3 ] || fail 'blocks were lost in the upgrade'
stop

echo 'removal'
before=$(find /etc/pervade /var/lib/pervade -type f | sort | xargs sha256sum)
apt-get purge -qq -y pervade > /dev/null
[ ! -e /usr/bin/pervade ] || fail 'the binary was not removed'
[ "$before" = "$(find /etc/pervade /var/lib/pervade -type f | sort | xargs sha256sum)" ] || fail 'purging the package deleted keys or blocks'
echo 'the package can be installed, started, upgraded and removed'
