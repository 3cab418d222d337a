#!/usr/bin/env bash
# ethers-eip712 0.2.0 and ethers 5.7.2, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     A signed shipment contains a box, which contains an alarm. For hashing, all types after the first are sorted by name (EIP-712, encodeType), so Alarm precedes Box.
# Behavior:  ethers-eip712 sorts only within one nesting level and writes Box before Alarm. Wallets and contracts compute a different hash and reject the signature. Reading sorts after Box anyway, so its hash is correct.
# Output:    Reading same, Alarm other
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ethers-eip712@0.2.0 ethers@5.7.2
cd "$folder"
seen=$(node - <<'END'
const { TypedDataUtils } = require("ethers-eip712");
const { hexlify, _TypedDataEncoder } = require("ethers").utils;
function compare(content) {
  const types = {
    Shipment: [{ name: "box", type: "Box" }],
    Box: [{ name: "content", type: content }],
    [content]: [{ name: "value", type: "int16" }],
  };
  const domain = { name: "Shipments" }, message = { box: { content: { value: 215 } } };
  const data = TypedDataUtils.buildTypedData(domain, types, "Shipment", message);
  return hexlify(TypedDataUtils.encodeDigest(data)) === _TypedDataEncoder.hash(domain, types, message) ? "same" : "other";
}
console.log(["Reading", "Alarm"].map(content => `${content} ${compare(content)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = 'Reading same, Alarm other' ]
