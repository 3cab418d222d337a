"""Three meters on pymodbus, behind an adapter with the faults of real installations.

    meters.py PORT tcp|deaf|rtu|serial|echo

`deaf` ignores requests in the first second of each connection, and `rtu` is RTU over TCP. `serial` is RTU on a
pseudo-terminal, whose path is sent to whoever connects to the port. `echo` is such a line that returns each request.

holding 0-199   1000 times the unit ID, plus the address
holding 200     the number of reads of the addresses above
holding 201     a setpoint that takes effect a second after it was written
holding 202     responds after 0.7 seconds
unit 3          is switched off until holding 99 is written
"""
import asyncio
import os
import sys
import time
import tty

from pymodbus import FramerType
from pymodbus.server import ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

PORT, MODE = int(sys.argv[1]), sys.argv[2]
IS_SERIAL = MODE in ("serial", "echo")
IS_RTU = IS_SERIAL or MODE == "rtu"
POWER, COUNTER, SETPOINT, SLOW = 99, 200, 201, 202
switched_off = {3}


def meter(unit):
    state = {"reads": 0, "setpoint": 0}

    async def on_access(function, _start, address, _count, registers, written):
        if written and address == POWER:
            switched_off.clear()
        elif written and address == SETPOINT:
            asyncio.get_running_loop().call_later(1, state.update, {"setpoint": written[0]})
        elif function == 3:
            state["reads"] += address < COUNTER
            registers[COUNTER], registers[SETPOINT] = state["reads"], state["setpoint"]
            if address == SLOW:
                await asyncio.sleep(0.7)

    values = [1000 * unit + address for address in range(SLOW + 1)]
    return SimDevice(unit, [SimData(0, values=values, datatype=DataType.REGISTERS)], action=on_access)


async def main():
    framer = FramerType.RTU if IS_RTU else FramerType.SOCKET
    server = ModbusTcpServer([meter(1), meter(2), meter(3)], framer=framer, address=("127.0.0.1", 0))
    await server.serve_forever(background=True)
    responses, requests = await asyncio.open_connection(*server.transport.sockets[0].getsockname())
    # Like a real adapter, this one passes a response to whichever client is connected when it arrives.
    clients = []

    def forward(request):
        if MODE == "echo":
            clients[0](request)
        if request[0 if IS_RTU else 6] not in switched_off:
            requests.write(request)

    async def serve(reader, writer):
        if IS_SERIAL:
            writer.write(os.ttyname(terminal).encode())
        else:
            awake_at = time.monotonic() + (MODE == "deaf")
            while request := await reader.read(512):
                clients[:] = [writer.write]
                if time.monotonic() >= awake_at:
                    forward(request)
        writer.close()

    if IS_SERIAL:
        line, terminal = os.openpty()
        tty.setraw(terminal)
        clients.append(lambda response: os.write(line, response))
        asyncio.get_running_loop().add_reader(line, lambda: forward(os.read(line, 512)))
    async with await asyncio.start_server(serve, "127.0.0.1", PORT):
        while response := await responses.read(512):
            clients[0](response)


asyncio.run(main())
