#!/usr/bin/env bash
# pymodbus 3.16.1, PyPI.
# Standard:  Modbus and SunSpec
# Source:    Modbus Application Protocol 1.1b3, section 6.6
# Guess:     The normal response to Write Single Register is an echo of the request, whatever the device then stores.
# Behavior:  The server answers with the stored value, so a device that limits 150 to 100 sends a response that is no echo.
# Output:    0600000096 0600000064
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymodbus==3.16.1
seen=$("$folder/bin/python" - <<'END'
import asyncio
from pymodbus.server import ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

async def limit(_function, _start, _address, _count, _registers, written):
    if written:
        written[0] = min(written[0], 100)

async def main():
    device = SimDevice(1, [SimData(0, values=0, datatype=DataType.REGISTERS)], action=limit)
    server = ModbusTcpServer(device, address=("127.0.0.1", 0))
    await server.serve_forever(background=True)
    reader, writer = await asyncio.open_connection(*server.transport.sockets[0].getsockname())
    request = bytes.fromhex("0600000096")
    writer.write(bytes.fromhex("00010000000601") + request)
    print(request.hex(), (await reader.readexactly(12))[7:].hex())
    writer.close()
    await server.shutdown()

asyncio.run(main())
END
)
echo "$seen"
[ "$seen" = '0600000096 0600000064' ]
