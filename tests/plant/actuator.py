"""An actuator that logs each value that it receives: actuator.py (modbus | opcua) PORT LOG.

It has holding register 0 of unit 1, or the variable ns=2;s=level and the method ns=2;s=dispense. It refuses the values
that end in 7. Its replies time out while a file with the name of LOG and the extension .mute exists.
"""
import asyncio
import pathlib
import sys
import time

protocol, port, log = sys.argv[1], int(sys.argv[2]), open(sys.argv[3], "a", buffering=1)
is_mute = pathlib.Path(sys.argv[3]).with_suffix(".mute").exists


def execute(value):
    log.write(f"{value} {time.time_ns() // 1_000_000}\n")
    return value % 10 != 7


async def modbus():
    from pymodbus.constants import ExcCodes
    from pymodbus.server import StartAsyncTcpServer
    from pymodbus.simulator import DataType, SimData, SimDevice

    async def on_access(_function, _start, _address, _count, _registers, written):
        is_refused = written and not execute(written[0])
        if written and is_mute():
            await asyncio.sleep(9)
        return ExcCodes.ILLEGAL_VALUE if is_refused else None

    device = SimDevice(1, [SimData(0, values=[0], datatype=DataType.REGISTERS)], action=on_access)
    await StartAsyncTcpServer(device, address=("127.0.0.1", port))


async def opcua():
    from asyncua import Server, ua

    server = Server()
    await server.init()
    server.set_endpoint(f"opc.tcp://127.0.0.1:{port}")
    server.set_security_policy([ua.SecurityPolicyType.NoSecurity])
    namespace = await server.register_namespace("urn:example:actuator")
    node = await server.nodes.objects.add_variable(ua.NodeId("level", namespace), "level", 0, ua.VariantType.UInt32)
    await node.set_writable()
    space = server.iserver.aspace
    write = space.write_attribute_value

    async def on_write(node_id, attribute, value):
        if node_id == node.nodeid and not execute(value.Value.Value):
            return ua.StatusCode(ua.StatusCodes.BadOutOfRange)
        status = await write(node_id, attribute, value)
        return ua.StatusCode(ua.StatusCodes.BadTimeout) if node_id == node.nodeid and is_mute() else status

    async def dispense(_parent, value):
        if not execute(value.Value):
            return ua.StatusCode(ua.StatusCodes.BadInvalidState)
        return ua.StatusCode(ua.StatusCodes.BadTimeout) if is_mute() else []

    await server.nodes.objects.add_method(ua.NodeId("dispense", namespace), "dispense", dispense, [ua.VariantType.UInt32], [])

    space.write_attribute_value = on_write
    async with server:
        await asyncio.Future()


asyncio.run({"modbus": modbus, "opcua": opcua}[protocol]())
