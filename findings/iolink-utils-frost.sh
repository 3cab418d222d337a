#!/usr/bin/env bash
# iolink-utils 0.1.0, PyPI.
# Standard:  HART and IO-Link
# Guess:     An IO-Link temperature is signed if the device description declares it as IntegerT. In tenths, 00d7 is 21.5 °C and ffce is -5 °C.
# Behavior:  Signed numbers are read as unsigned, so -5 °C becomes 6548.6 °C.
# Output:    215 65486
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check iolink-utils==0.1.0
seen=$("$folder/bin/python" - <<'END'
import pathlib, tempfile
from iolink_utils.iodd.iodd import Iodd
from iolink_utils.processDataDecoder.processDataDecoder import createDecoderClass_PDIn
description = """<IODevice xmlns="http://www.io-link.com/IODD/2010/10" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
<ProcessData id="P"><ProcessDataIn id="PI" bitLength="16"><Datatype xsi:type="RecordT" bitLength="16">
<RecordItem subindex="1" bitOffset="0"><SimpleDatatype xsi:type="IntegerT" bitLength="16"/><Name textId="temperature"/></RecordItem>
</Datatype><Name textId="PI"/></ProcessDataIn></ProcessData></IODevice>"""
with tempfile.TemporaryDirectory() as folder:
    path = pathlib.Path(folder, "Sensor-20260704-IODD1.1.xml")
    path.write_text(description)
    ProcessData = createDecoderClass_PDIn(Iodd(str(path)).processDataDefinition)
print(*(ProcessData.from_buffer_copy(bytes.fromhex(data)).temperature for data in ("00d7", "ffce")))
END
)
echo "$seen"
[ "$seen" = '215 65486' ]
