#!/usr/bin/env bash
# Foundry cast 1.7.1 and ethers 6.17.0, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     A script encrypts the key of a gateway with ethers. Both tools use version 3 keystores (Web3 Secret Storage), so cast opens the file.
# Behavior:  ethers names the encrypted member `Crypto`, and cast reads only `crypto`, as the definition spells it. The same file opens once that letter is changed.
# Output:    Crypto: missing field `crypto`; crypto: same address
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ethers@6.17.0 @foundry-rs/cast-linux-amd64@1.7.1
cd "$folder"
seen=$(node - <<'END'
const { spawnSync } = require("node:child_process");
const { chmodSync, writeFileSync } = require("node:fs");
const { Wallet, encryptKeystoreJsonSync } = require("ethers");
const cast = "node_modules/@foundry-rs/cast-linux-amd64/bin/cast";
chmodSync(cast, 0o755);
const wallet = new Wallet(`0x${"11".repeat(32)}`);
const written = encryptKeystoreJsonSync(wallet, "secret", { scrypt: { N: 16 } });
function open(keystore) {
  writeFileSync("gateway.json", keystore);
  const { stdout, stderr } = spawnSync(cast, ["wallet", "address", "--keystore", "./gateway.json", "--password", "secret"], { encoding: "utf8" });
  const result = stdout.trim() === wallet.address ? "same address" : stderr.match(/missing field `\w+`/) ?? stderr;
  return `${keystore.match(/crypto/i)}: ${result}`;
}
console.log([written, written.replace('"Crypto"', '"crypto"')].map(open).join("; "));
END
)
echo "$seen"
[ "$seen" = 'Crypto: missing field `crypto`; crypto: same address' ]
