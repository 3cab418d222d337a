"""An oven on asyncua. It has the same nodes, users and endpoints as oven.cjs, but another namespace index."""
import asyncio
import logging
import sys
from datetime import datetime, timezone
from pathlib import Path

from asyncua import Server, ua
from asyncua.common.structures104 import new_struct, new_struct_field
from asyncua.crypto.permission_rules import User, UserRole

CERTIFICATES = Path(__file__).parent / "certificates"
Type = ua.VariantType


class Users:
    def get_user(self, _server, username=None, password=None, certificate=None):
        return User(role=UserRole.User) if (username, password) in [(None, None), ("operator", "secret")] else None


async def main():
    server = Server(user_manager=Users())
    await server.init()
    await server.set_application_uri("urn:example:oven")
    server.set_endpoint(f"opc.tcp://127.0.0.1:{sys.argv[1]}")
    await server.load_certificate(CERTIFICATES / "server.pem")
    await server.load_private_key(CERTIFICATES / "server.key", format="pem")
    policy = ua.SecurityPolicyType
    server.set_security_policy([
        policy.NoSecurity, policy.Basic256Sha256_Sign, policy.Basic256Sha256_SignAndEncrypt,
        policy.Aes128Sha256RsaOaep_SignAndEncrypt, policy.Aes256Sha256RsaPss_SignAndEncrypt,
    ])
    index = await server.register_namespace("urn:example:plant")
    oven = await server.nodes.objects.add_object(ua.NodeId("Oven", index), f"{index}:Oven")

    async def variable(name, value, kind, writable=True, **options):
        node = await oven.add_variable(ua.NodeId(f"Oven.{name}", index), f"{index}:{name}", value, kind, **options)
        await node.set_writable(writable)
        return node

    async def method(name, run, inputs=(), outputs=()):
        def arguments(pairs):
            return [ua.Argument(Name=name, DataType=ua.NodeId(kind.value), ValueRank=-1) for name, kind in pairs]

        await oven.add_method(ua.NodeId(f"Oven.{name}", index), f"{index}:{name}", run, arguments(inputs), arguments(outputs))

    temperature = await variable("Temperature", 21.7, Type.Float, writable=False)
    # asyncua leaves the unit ID at 0 unless an application sets it.
    unit = ua.EUInformation(DisplayName=ua.LocalizedText("°C"))
    await temperature.add_property(ua.NodeId("Oven.Temperature.Unit", index), "0:EngineeringUnits", unit)
    await variable("Setpoint", 180, Type.Int16)
    await variable("Dwell", 1000.0, Type.Double, datatype=ua.NodeId(ua.ObjectIds.Duration))
    profile = await variable("Profile", [100, 150], Type.UInt16)
    await profile.write_value_rank(1)
    await variable("Batch", "B-17", Type.String, writable=False)
    link = await variable("Link", ua.NodeId(85), Type.NodeId, writable=False)
    await link.add_variable(ua.NodeId("Oven.Link.Up", index), f"{index}:Up", True)

    bearing, _ = await new_struct(server, index, "Bearing", [new_struct_field("Worn", Type.Boolean)])
    motor, _ = await new_struct(server, index, "Motor", [
        new_struct_field("Temp", Type.Double), new_struct_field("Fault", Type.String, optional=True),
        new_struct_field("Currents", Type.Float, array=True), new_struct_field("Front", bearing),
    ])
    await server.load_data_type_definitions()
    fan = ua.Motor(Temp=61.5, Fault=None, Currents=[1.1, 1.2], Front=ua.Bearing(Worn=True))
    await variable("Fan", fan, Type.ExtensionObject, datatype=motor.nodeid)

    async def report(degrees, status):
        now = datetime.now(timezone.utc)
        await temperature.write_value(ua.DataValue(ua.Variant(degrees, Type.Float), ua.StatusCode(status), SourceTimestamp=now))

    async def heat(_parent, degrees):
        previous = (await temperature.read_data_value(False)).Value.Value
        await report(degrees.Value, ua.StatusCodes.Good)
        return [ua.Variant(previous or 0.0, Type.Float)]

    async def break_sensor(_parent):
        await report(await temperature.read_value(), ua.StatusCodes.BadSensorFailure)
        return []

    await method("Heat", heat, [("degrees", Type.Float)], [("previous", Type.Float)])
    await method("BreakSensor", break_sensor)
    async with server:
        await asyncio.Event().wait()


logging.basicConfig(level=logging.ERROR)
asyncio.run(main())
