#!/usr/bin/env bash
# did-peer-4 0.1.4, PyPI.
# Standard:  DID and Verifiable Credentials
# Guess:     A key with the ID #door and the purpose authentication is listed under that ID in the DID document's authentication (DID Core, 5.3).
# Behavior:  The authentication entry refers to #key-0, which is not in the document. Only a key without a custom ID can be found.
# Output:    key #key-0, for authentication #key-0; key #door, for authentication #key-0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check did-peer-4==0.1.4
seen=$("$folder/bin/python" - <<'END'
from did_peer_4 import encode, resolve
from did_peer_4.input_doc import KeySpec, input_doc_from_keys_and_services
def names(name):
    key = KeySpec("z6MkqRYqQiSgvZQdnBytw86Qbs2ZWUkGv22od935YF4s8M7V", ["authentication"], name)
    document = resolve(encode(input_doc_from_keys_and_services([key])))
    return f"key {document['verificationMethod'][0]['id']}, for authentication {document['authentication'][0]}"
print("; ".join([names(None), names("#door")]))
END
)
echo "$seen"
[ "$seen" = 'key #key-0, for authentication #key-0; key #door, for authentication #key-0' ]
