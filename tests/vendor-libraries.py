#!/usr/bin/env python3
"""Prints random payloads for a bundled mapping, each with the readings that a Python library gives it, as JSON.

    vendor-libraries.py MAPPING SEED COUNT

`vendor-decoders.mjs` runs this script, and lists the packages that it needs.
"""
import json
import random
import struct
import sys
import time
from datetime import datetime, timezone
from importlib import resources
from types import SimpleNamespace

NOW = int(time.time())


def reading(name, value, **options):
    return {"property": name, "value": value, "part": "", **options}


def celsius():
    return random.randint(-400, 600) / 10


def stored():
    """Returns the Unix seconds of an entry that was stored during the last day."""
    return NOW - random.randint(600, 86_400)


def electricity(energy_wh, power_w, voltage_v, current_a):
    names = ["ActiveEnergy", "ActivePower", "Voltage", "ElectricCurrent"]
    return [reading(name, value) for name, value in zip(names, [energy_wh, power_w, voltage_v, current_a]) if value is not None]


def eastron():
    import sdm_modbus
    from pymodbus.register_read_message import ReadInputRegistersResponse

    # Each register pair has another value, so that a wrong address shows.
    image = b"".join(struct.pack(">f", random.randint(1, 9_000) / 8) for _ in range(40))
    words = struct.unpack(">80H", image)
    meter = sdm_modbus.SDM120(host="127.0.0.1", port=1)
    respond = lambda address, count, **_: ReadInputRegistersResponse(list(words[address : address + count]))
    meter.client = SimpleNamespace(is_socket_open=lambda: True, read_input_registers=respond)
    energy_kwh, *others = map(meter.read, ["import_energy_active", "power_active", "voltage", "current"])
    return image[:28] + image[144:148], electricity(energy_kwh * 1_000, *others)


def modbus_registers():
    from pymodbus.constants import Endian
    from pymodbus.payload import BinaryPayloadDecoder

    floats = [struct.pack(">f", random.randint(low, 9_000) / 8) for low in [0, -9_000, -9_000, 0]]
    registers = [word for it in floats for word in reversed(struct.unpack(">2H", it))]
    decoder = BinaryPayloadDecoder.fromRegisters(registers, byteorder=Endian.BIG, wordorder=Endian.LITTLE)
    voltage, current, power, energy_kwh = (decoder.decode_32bit_float() for _ in floats)
    return json.dumps({"registers": registers}).encode(), electricity(energy_kwh * 1_000, power, voltage, current)


def sunspec():
    from sunspec2.device import Model

    inverter = Model(model_id=103, data=bytes.fromhex("00670032") + bytes(100))
    # The second choice of each point means "not implemented".
    points = {
        "WH": struct.pack(">I", random.choice([random.randint(1, 10**8), 0])),
        "W": struct.pack(">h", random.choice([random.randint(-9_000, 9_000), -32_768])),
        "PhVphA": struct.pack(">H", random.choice([random.randint(0, 4_000), 65_535])),
        "A": struct.pack(">H", random.choice([random.randint(0, 4_000), 65_535])),
    }
    factors = {name: struct.pack(">h", random.randint(-2, 1)) for name in ["WH_SF", "W_SF", "V_SF", "A_SF"]}
    for name, raw in {**factors, **points}.items():
        inverter.points[name].set_mb(raw)
    return inverter.get_json().encode(), electricity(*(inverter.points[name].cvalue for name in points))


def han(body, decoder):
    """Returns a data-notification with a body, and the values that amshan finds in it."""
    values = decoder.decode_notification_body(body)
    names = ["active_power_import_total", "active_power_import", "voltage_l1", "current_l1"]
    return bytes.fromhex("0f0000000000") + body, electricity(*map(values.get, names))


def aidon():
    from han import aidon

    def register(quantity, tag, layout, value, scaler, unit):
        head = bytes.fromhex(f"020309060100{quantity}00ff{tag}")
        return head + struct.pack(layout, value) + bytes.fromhex("02020f") + struct.pack("bBB", scaler, 0x16, unit)

    registers = [register(it, "06", ">I", random.randint(0, 10**7), 1, 30) for it in ["0108", "0208"]]
    registers += [register(it, "06", ">I", random.randint(0, 40_000), 0, 27) for it in ["0107", "0207"]]
    registers += [register(it, "10", ">h", random.randint(-630, 630), -1, 33) for it in ["1f07", "3307"]]
    registers += [register(it, "12", ">H", random.randint(2_000, 2_500), -1, 35) for it in ["2007", "3407"]]
    chosen = random.sample(registers, random.randint(1, len(registers)))
    return han(bytes([1, len(chosen)]) + b"".join(chosen), aidon)


def kamstrup():
    from han import kamstrup

    text = lambda it: bytes([10, len(it)]) + it
    long = lambda most: b"\x06" + struct.pack(">I", random.randint(0, most))
    has_transformer = random.random() < 0.3
    items = {"6001": text((b"685" if has_transformer else b"684") + b"1138BN245101090"), "0107": long(40_000), "0207": long(40_000)}
    items |= {"1f07": long(6_300), "2007": b"\x12" + struct.pack(">H", random.randint(200, 250)), "0108": long(10**7), "0208": long(10**7)}
    entries = [bytes.fromhex(f"09060101{code}{'01' if code == '6001' else '00'}ff") + value for code, value in items.items()]
    payload, readings = han(bytes([2, 1 + 2 * len(entries)]) + text(b"Kamstrup_V0001") + b"".join(entries), kamstrup)
    if has_transformer:
        readings[-1]["skipped"] = "the current of a transformer meter has another scale"
    return payload, readings


def uadp():
    from asyncua import ua
    from asyncua.pubsub import uadp

    values = {"Temperature": celsius(), "RotationalFrequency": random.randint(0, 9_000), "Count": random.randint(0, 2**31), "State": "execute"}
    types = [random.choice(it) for it in [["Double", "Float"], ["Int16", "UInt16", "Int32"], ["UInt32", "Int64", "UInt64"], ["String"]]]
    variants = [ua.Variant(value, ua.VariantType[name]) for value, name in zip(values.values(), types)]
    seconds = stored()
    header = uadp.UadpDataSetMessageHeader(SequenceNo=random.choice([None, 7]), Timestamp=datetime.fromtimestamp(seconds, timezone.utc))
    readings = [reading(name, value, time=seconds) for name, value in values.items()]

    index = random.randrange(len(variants))
    kind = random.choice(["variants", "data values", "delta"])
    if kind == "variants":
        data_set = uadp.UadpDataSetVariant(header, variants)
    elif kind == "delta":
        data_set = uadp.UadpDataSetDeltaVariant(header, [uadp.DeltaVariant(index, variants[index])])
        readings = [readings[index]]
    else:
        status = lambda at: ua.StatusCode(ua.StatusCodes.BadSensorFailure if at == index else 0)
        data_set = uadp.UadpDataSetDataValue(header, [ua.DataValue(it, status(at)) for at, it in enumerate(variants)])
        readings[index]["skipped"] = "a bad status"
    publisher = uadp.UadpHeader(random.choice([None, ua.UInt16(7), ua.UInt32(7), ua.String("mill")]))
    group = random.choice([None, uadp.UadpGroupHeader(WriterGroupId=1, SequenceNo=9)])
    return uadp.UadpNetworkMessage(publisher, group, random.choice([[], [3]]), Payload=[data_set]).to_binary(), readings


def senml(records):
    """Returns a generator of packs with two stored entries. `records` returns the values of one by name, and its readings."""

    def generate():
        from kpn_senml import SenmlPack, SenmlRecord

        pack = SenmlPack("")
        pack.base_time = stored()
        readings = []
        for seconds in [pack.base_time - 300, pack.base_time + 60]:
            values, found = records()
            for name, value in values.items():
                pack.add(SenmlRecord(name, value=value, time=seconds))
            readings += [{**it, "time": seconds} for it in found]
        return pack.to_json().encode(), readings

    return generate


def position():
    return {"latitude": random.randint(-800_000, 800_000) / 10_000, "longitude": random.randint(-1_790_000, 1_790_000) / 10_000}


def tracker():
    fix = position()
    temperature = celsius()
    return {"temperature": temperature, "lat": fix["latitude"], "lon": fix["longitude"]}, [reading("Temperature", temperature), reading("geo", fix)]


def location():
    fix = position()
    altitude = random.randint(-400, 4_000)
    return {"/6/0/0": fix["latitude"], "/6/0/1": fix["longitude"], "/6/0/2": altitude}, [reading("geo", fix), reading("Altitude", altitude)]


def climate():
    values = {"/3303/0/5700": celsius(), "/3303/1/5700": celsius()}
    return values, [reading("Temperature", value, part=part) for value, part in zip(values.values(), ["", "1"])]


def power():
    values = {"/3305/0/5805": random.randint(0, 10**7), "/3305/0/5800": random.randint(-9_000, 9_000)}
    return values, electricity(*values.values(), None, None)


def ocpp_values(wrap):
    """Returns a generator of messages with one register and other samples from the lists in OCPP's own schemas."""

    def generate():
        import jsonschema

        is_old = random.random() < 0.5
        path = "v16/schemas/MeterValues.json" if is_old else "v201/schemas/MeterValuesRequest.json"
        schema = json.loads((resources.files("ocpp") / path).read_text(encoding="utf-8-sig"))
        if is_old:
            members = schema["properties"]["meterValue"]["items"]["properties"]["sampledValue"]["items"]["properties"]
            choices = {name: members[name]["enum"] for name in ["measurand", "phase", "location", "context"]}
        else:
            kinds = {"measurand": "Measurand", "phase": "Phase", "location": "Location", "context": "ReadingContext"}
            choices = {name: schema["definitions"][f"{kind}EnumType"]["enum"] for name, kind in kinds.items()}

        registers = {"Energy.Active.Import.Register": "ActiveEnergy", "Energy.Active.Export.Register": "ExportedEnergy"}
        number = str if is_old else int
        value = random.randint(0, 10**6)
        unit = random.choice(["Wh", "kWh"])
        register = {"value": number(value), "measurand": random.choice(list(registers)), "context": random.choice(choices["context"])}
        register |= {"unit": unit} if is_old else {"unitOfMeasure": {"unit": unit}}
        register["location"] = random.choice(choices["location"])
        choices["measurand"] = [it for it in choices["measurand"] if it not in registers]
        del choices["context"]
        samples = [{"value": number(7), **{name: random.choice(it) for name, it in choices.items()}} for _ in range(4)] + [register]
        random.shuffle(samples)

        seconds = stored()
        entry = {"timestamp": datetime.fromtimestamp(seconds, timezone.utc).isoformat(), "sampledValue": samples}
        message = {"connectorId" if is_old else "evseId": 2, "meterValue": [entry]}
        jsonschema.Draft4Validator(schema).validate(message)
        part = "2" if register["location"] == "Outlet" else f"2#{register['location']}"
        expected = reading(registers[register["measurand"]], value * (1_000 if unit == "kWh" else 1), part=part, time=seconds)
        return json.dumps(wrap(message)).encode(), [expected]

    return generate


GENERATORS = {
    "climate/lwm2m-climate": senml(climate),
    "cold-chain/senml-tracker": senml(tracker),
    "energy-meter/dlms-kamstrup": kamstrup,
    "energy-meter/dlms-push": aidon,
    "energy-meter/eastron-sdm120": eastron,
    "energy-meter/lwm2m-power": senml(power),
    "energy-meter/modbus-registers": modbus_registers,
    "energy-meter/sunspec-inverter": sunspec,
    "machine-state/opcua-uadp": uadp,
    "position/lwm2m-location": senml(location),
    "smart-meter/ocpp": ocpp_values(lambda message: message),
    "smart-meter/ocpp-j": ocpp_values(lambda message: [2, "7", "MeterValues", message]),
}

if __name__ == "__main__":
    mapping, seed, count = sys.argv[1:]
    random.seed(int(seed))
    cases = (GENERATORS[mapping]() for _ in range(int(count)))
    json.dump([{"hex": payload.hex(), "readings": readings} for payload, readings in cases], sys.stdout)
