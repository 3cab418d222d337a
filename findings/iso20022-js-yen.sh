#!/usr/bin/env bash
# iso20022.js 0.0.15, npm.
# Standard:  ISO 20022 and MT940
# Guess:     Amounts are in the currency's minor unit. 5000 cents are 50 EUR, and 5000 yen are 5000 JPY, because the yen has no minor unit (ISO 4217).
# Behavior:  Every currency is assumed to have cents, so the payment order is for 50 yen. For dinars, which have 1000 fils, ten times the amount is paid.
# Output:    EUR 50, JPY 50, KWD 50
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund iso20022.js@0.0.15
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { ISO20022 } from "iso20022.js";
const address = { country: "DE" }, agent = { bic: "DEUTDEFF", bankAddress: address };
const messages = new ISO20022({ initiatingParty: { name: "Buyer", id: "1", account: { accountNumber: "1" }, agent } });
const creditor = { name: "Seller", account: { iban: "DE89370400440532013000" }, agent, address };
const pay = currency => {
  const order = { type: "swift", direction: "credit", amount: 5000, currency, creditor };
  const xml = messages.createSWIFTCreditPaymentInitiation([order]).serialize();
  return `${currency} ${xml.match(/<InstdAmt[^>]*>([^<]*)/)[1]}`;
};
console.log(["EUR", "JPY", "KWD"].map(pay).join(", "));
END
)
echo "$seen"
[ "$seen" = 'EUR 50, JPY 50, KWD 50' ]
