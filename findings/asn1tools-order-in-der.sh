#!/usr/bin/env bash
# asn1tools 0.169.0 and pyasn1 0.6.1, PyPI.
# Standard:  ASN.1
# Guess:     DER has exactly one encoding for a set of numbers, with the smallest first (X.690, 11.6), regardless of the input order.
# Behavior:  asn1tools keeps the input order, so one set has several encodings and several hashes. pyasn1 sorts the numbers.
# Output:    asn1tools 3109020103020101020102, pyasn1 3109020101020102020103
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check asn1tools==0.169.0 pyasn1==0.6.1
seen=$("$folder/bin/python" - <<'END'
import asn1tools
from pyasn1.codec.der import encoder
from pyasn1.type import univ
numbers = [3, 1, 2]
module = asn1tools.compile_string("Plant DEFINITIONS ::= BEGIN Sensors ::= SET OF INTEGER END", "der")
sensors = univ.SetOf(componentType=univ.Integer())
sensors.extend(numbers)
print(f'asn1tools {module.encode("Sensors", numbers).hex()}, pyasn1 {encoder.encode(sensors).hex()}')
END
)
echo "$seen"
[ "$seen" = 'asn1tools 3109020103020101020102, pyasn1 3109020101020102020103' ]
