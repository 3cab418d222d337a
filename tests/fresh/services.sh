#!/usr/bin/env bash
# The package's services with systemd itself: started, reloaded, upgraded, and a validator's key moved to the signer. On a machine of its own:
#
#   scripts/in-debian.sh bookworm /src/tests/fresh/services.sh FILE.deb
set -euo pipefail

# What runs beside systemd.
if [ "${1:-}" = --inside ]; then
  fail() {
    echo "FAILED: $1"
    journalctl --no-pager --lines 20 --unit pervade --unit pervade-signer
    exit 1
  }
  until_status() { # WORDS: of a line of `pervade status`
    for _ in $(seq 150); do
      if pervade status 2> /dev/null | grep -q "$1"; then return; fi
      sleep 0.1
    done
    fail "no node says: $1"
  }

  # As docs/install.md says.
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

  echo 'a signer'
  # As docs/operators.md says, but that somebody was too quick: the service has been started without the record.
  systemctl stop pervade
  install -d -m 700 /etc/pervade-signer
  cp /etc/pervade/genesis.json /etc/pervade-signer/
  mv /etc/pervade/validator.json /etc/pervade/password.txt /etc/pervade-signer/
  SECONDS=0
  ! systemctl start pervade-signer 2> /dev/null || fail 'a signer starts without its record'
  [ "$SECONDS" -lt 30 ] || fail 'a signer that cannot start holds up the others'
  mv /var/lib/pervade/consensus/signed /var/lib/pervade-signer/
  sed -i 's|^key = .*|signer = "unix:/run/pervade-signer/signer.sock"|; /^password/d' /etc/pervade/node.toml
  systemctl enable --quiet --now pervade-signer || fail 'the signer does not start'
  systemctl start pervade
  until_status 'signer *connected'

  echo 'an upgrade'
  before=$(systemctl show --property MainPID pervade pervade-signer)
  dpkg --install "$2" > /dev/null || fail 'the package cannot be installed again'
  until_status 'signer *connected'
  [ "$before" != "$(systemctl show --property MainPID pervade pervade-signer)" ] || fail 'the old program goes on'

  dpkg --purge pervade > /dev/null
  ! systemctl is-active --quiet pervade pervade-signer || fail 'services outlive their package'
  [ -s /var/lib/pervade-signer/signed ] || fail 'the signing record went with the package'
  echo 'the services can be started, reloaded, upgraded and removed'
  exit
fi

[ ! -e /etc/pervade ] || { echo 'there has been a node here: this wants a machine of its own'; exit 1; }
# Systemd sees no other mounts of this machine.
cp "$0" /root/services.sh
cp "$1" /root/package.deb
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -qq -y --no-install-recommends systemd /root/package.deb > /dev/null 2>&1
source "$(dirname "$0")/systemd.sh"
boot machine /
on machine /root/services.sh --inside /root/package.deb
