"""A cooler with the Modbus unit ID 1, on pymodbus. The addresses are those on the wire.

input 0       temperature in tenths of a degree Celsius (int16); it jumps to each written setpoint
input 1       a second probe that is not connected, and reports 32767
input 2-3     power in watts (float32, low word first)
holding 0     setpoint in tenths of a degree Celsius (int16)
holding 1     fan speed in percent; the cooler limits it to 100
holding 2-3   service interval (uint32)
coil 0        light
discrete 0    door contact
"""
import asyncio
import sys

from pymodbus.server import StartAsyncTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

READ_INPUTS, WRITE_REGISTER = 4, 6
temperature = 42


async def on_access(function, _start, address, _count, registers, written):
    global temperature
    if function == WRITE_REGISTER and written:
        if address == 0:
            temperature = written[0]
        elif address == 1:
            written[0] = min(written[0], 100)
    elif function == READ_INPUTS:
        registers[0] = temperature


def bits(*values):
    return [SimData(0, values=list(values), datatype=DataType.BITS)]


def words(*values):
    return [SimData(0, values=list(values), datatype=DataType.REGISTERS)]


tables = (bits(False), bits(True), words(40, 50, 0, 0), words(temperature, 32767, 0x999A, 0x41AD))
asyncio.run(StartAsyncTcpServer(SimDevice(1, tables, action=on_access), address=("127.0.0.1", int(sys.argv[1]))))
