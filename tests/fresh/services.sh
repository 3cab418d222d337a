#!/usr/bin/env bash
# Tests the package's services under systemd: start, reload, upgrade, and moving a validator key to the remote signer.
# Run it on a disposable machine:
#
#     scripts/in-debian.sh bookworm /src/tests/fresh/services.sh FILE.deb
set -euo pipefail

# This part runs inside the machine that systemd manages.
if [ "${1:-}" = --inside ]; then
  fail() {
    echo "FAILED: $1"
    journalctl --no-pager --lines 20 --unit pervade --unit pervade-signer
    exit 1
  }
  until_status() { # PATTERN: waits until a line of `pervade status` matches.
    for _ in $(seq 150); do
      if pervade status 2> /dev/null | grep -q "$1"; then return; fi
      sleep 0.1
    done
    fail "timed out waiting for the status: $1"
  }

  # These steps follow docs/start/install.md.
  cd /root
  pervade testnet init --validators 1 --dir network --empty-block-period-ms 200 > /dev/null
  cp -p network/node0/* /etc/pervade/
  chown pervade: /etc/pervade/*
  printf '[log]\nfile = "/var/log/pervade/node.log"\n' >> /etc/pervade/node.toml
  systemctl enable --quiet --now pervade || fail 'the node does not start'
  until_status 'role *validator'
  mv /var/log/pervade/node.log /var/log/pervade/node.log.1
  systemctl reload pervade || fail 'the node cannot be reloaded'
  until [ -e /var/log/pervade/node.log ]; do sleep 0.1; done

  echo 'remote signer'
  # Follow the documented migration, but start the signer once before its sign state has been moved.
  systemctl stop pervade
  install -d -m 700 /etc/pervade-signer
  cp /etc/pervade/genesis.json /etc/pervade-signer/
  mv /etc/pervade/validator.json /etc/pervade/password.txt /etc/pervade-signer/
  SECONDS=0
  ! systemctl start pervade-signer 2> /dev/null || fail 'the signer started without its sign state'
  [ "$SECONDS" -lt 30 ] || fail 'the signer took too long to fail'
  mv /var/lib/pervade/consensus/signed /var/lib/pervade-signer/
  sed -i 's|^key = "validator.json"|signer = "unix:/run/pervade-signer/signer.sock"|; /^password = "password.txt"/d' /etc/pervade/node.toml
  systemctl enable --quiet --now pervade-signer || fail 'the signer does not start'
  systemctl start pervade
  until_status 'signer *connected'

  echo 'upgrade'
  before=$(systemctl show --property MainPID pervade pervade-signer)
  dpkg --install "$2" > /dev/null || fail 'the package cannot be installed again'
  until_status 'signer *connected'
  [ "$before" != "$(systemctl show --property MainPID pervade pervade-signer)" ] || fail 'the upgrade did not restart the services'

  dpkg --purge pervade > /dev/null
  ! systemctl is-active --quiet pervade pervade-signer || fail 'services are still running after the package was purged'
  [ -s /var/lib/pervade-signer/signed ] || fail 'purging the package deleted the sign state'
  echo 'the services can be started, reloaded, upgraded and removed'
  exit
fi

[ ! -e /etc/pervade ] || { echo '/etc/pervade exists; run this script on a fresh machine'; exit 1; }
# Copy the files, because the systemd machine cannot see this machine's other mounts.
cp "$0" /root/services.sh
cp "$1" /root/package.deb
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -qq -y --no-install-recommends systemd /root/package.deb > /dev/null 2>&1
source "$(dirname "$0")/systemd.sh"
boot machine /
on machine /root/services.sh --inside /root/package.deb
