"""Devices and their messages. A device is a number, and the devices take turns among their fleets."""
import json
import random

from eth_abi import encode
from network import RpcError, chunks, progress
from signing import CHAIN_ID, THINGS, InsecureSigner, calldata, keccak, raw, word

QUANTITY = "http://qudt.org/vocab/quantitykind/"
TEMPERATURE, HUMIDITY, POSITION = QUANTITY + "Temperature", QUANTITY + "RelativeHumidity", "https://gs1.org/voc/geo"
COUNTERS = [QUANTITY + "ActiveEnergy", "urn:pervade:meter/ExportedEnergy"]
DOMAIN = keccak("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract,bytes32 salt)")
MESSAGE = keccak("DeviceMessage(bytes32 thing,uint64 generation,uint64 sequence,uint64 observedAtMs,bytes32 mappingId,"
                 "bytes32 payloadHash)")
QUARTER_HOUR, READINGS_PER_DAY = 900, 96
# The number of messages that may wait in the broker and the gateway during an upload.
BACKLOG_MAX = 20_000


def check_count(found, sent):
    assert found == sent, f"{sent} readings were sent, but a query finds {found}"


class Devices:
    def __init__(self, network, count, curve="p256"):
        self.network, self.all, self.curve, self.sequences = network, range(count), curve, [0] * count
        self.reading_counts = [0] * count
        self.signer, self.random = curve and InsecureSigner(curve), random.Random(1)
        self.keys = [self.signer.next_key() for _ in self.all if curve]
        network.write("model.json", {"iri": "urn:example:model", "properties": self.PROPERTIES})
        network.write("mapping.json", {"model": "urn:example:model", "format": "Json", "observations": self.RULES})
        salt = raw(network.rpc("pervade_signingDomain")["salt"])
        domain = DOMAIN + keccak("Pervade") + keccak("1") + word(CHAIN_ID) + word(0x7101) + salt
        self.prefix = b"\x19\x01" + keccak(domain)

    def id(self, device):
        return f"urn:example:f{device % len(self.fleets)}:d{device}"

    def fleet(self, device):
        return self.fleets[device % len(self.fleets)]["fleet"]

    def add_fleet(self, number, options):
        network = self.network
        return network.cli(f"fleet add urn:example:f{number}:{{{{NAME}}}} --mqtt {network.broker}/f{number}/{{{{NAME}}}} "
                           f"--gateway {network.gateway_account} --mapping mapping.json {options}")

    def add_public(self, options=""):
        self.is_private = False
        self.fleets = [self.add_fleet(0, f"--admit {len(self.all)} {options}")]
        fleet = raw(self.fleet(0))
        self.names = [keccak(encode(["bytes32", "string"], [fleet, self.id(it)])) for it in self.all]
        calls = [calldata("enroll", ["bytes32", "string[][]"], fleet, [[f"d{it}"] for it in part])
                 for part in chunks(self.all, 96)]
        calls += [calldata("rotateKey", ["bytes32", "uint8", "bytes"], name, self.signer.key_type, key)
                  for name, (_, key) in zip(self.names, self.keys)]
        self.network.send(0, [(THINGS, data) for data in calls])
        return self

    def add_private(self, fleets=1, senders=None):
        """Enrolls all devices, and looks up the tags of `senders`, by default of all."""
        network, senders, self.is_private, self.fleets = self.network, senders or self.all, True, []
        for fleet in range(fleets):
            self.fleets.append(self.add_fleet(fleet, "--private"))
            rows = "".join(f"d{it},{self.curve}:{self.keys[it][1].hex()}\n" for it in self.all[fleet::fleets])
            network.write("keys.csv", "NAME,key\n" + rows)
            network.cli(f"fleet enroll urn:example:f{fleet}:{{{{NAME}}}} --csv keys.csv")
        tags = network.batch("pervade_getPrivateTag", [[self.fleet(it), self.id(it)] for it in senders])
        self.names = dict(zip(senders, map(raw, tags)))
        return self

    def grant(self, members):
        """Lets the members read the fleets, in turn."""
        types = ["bytes32", "uint32", "bytes32", "uint64", "uint64"]
        calls = [calldata("setReader", types, raw(it["fleet"]), 1 + members[index % len(members)], word(0), 0, 2**36)
                 for index, it in enumerate(self.fleets)]
        self.network.send(0, [(THINGS, data) for data in calls])

    def message(self, device, seconds, values, readings=1):
        """Returns the topic and the payload of a device's next message."""
        payload, sequence, ms = json.dumps(values, separators=(",", ":")), self.sequences[device], int(1_000 * seconds)
        self.sequences[device] += 1
        self.reading_counts[device] += readings
        if self.curve:
            mapping = self.fleets[0]["mapping"]
            fields = self.names[device] + word(1) + word(sequence) + word(ms) + raw(mapping) + keccak(payload)
            _, r, s = self.signer.sign(self.keys[device][0], keccak(self.prefix + keccak(MESSAGE + fields)))
            payload = (f'{{"sequence":{sequence},"observedAtMs":{ms},"mappingId":"{mapping}",'
                       f'"payload":"0x{payload.encode().hex()}","signature":"0x{r:064x}{s:064x}"}}')
        return f"f{device % len(self.fleets)}/d{device}", payload

    def readings(self, device, node, **criteria):
        """Returns the first page of a device's readings, which is empty if the node cannot answer."""
        query = {"fleet": self.fleet(device), "source": "0x" + self.names[device].hex(), **criteria}
        try:
            return self.network.rpc("pervade_getObservations", query, node=node)["observations"]
        except RpcError:
            return []

    def count(self, node=0, fleets=None):
        """Queries the hourly aggregates, and returns the number of readings of one property."""
        count, name = 0, "0x" + keccak(self.PROPERTIES[0]["iri"]).hex()
        for fleet in fleets or self.fleets:
            query = {"fleet": fleet["fleet"], "intervalMs": hex(3_600_000)}
            while query:
                page = self.network.rpc("pervade_getAggregates", query, node=node)
                count += sum(it["count"] for it in page["aggregates"] if it["property"] == name)
                query = page["next"] and query | {"cursor": page["next"], "toBlock": page["toBlock"]}
        return count


class Trucks(Devices):
    PROPERTIES = [{"iri": TEMPERATURE, "unit": "Cel", "exponent": -2}, {"iri": HUMIDITY, "unit": "%"},
                  {"iri": POSITION, "kind": "Position", "unit": "deg"}]
    RULES = [{"property": TEMPERATURE, "value": "$.t"}, {"property": HUMIDITY, "value": "$.h"},
             {"property": POSITION, "position": {"latitude": "$.lat", "longitude": "$.lon"}}]
    can_freeze = True

    def is_frozen(self, truck):
        return self.can_freeze and truck % 7 == 6

    def report(self, truck, seconds, has_arrived=False):
        between = self.random.randrange
        temperature = between(480, 520) / (-100 if self.is_frozen(truck) else 100)
        position = {"lat": 52.52 if has_arrived else between(525_300, 525_320) / 10_000, "lon": 13.405}
        return self.message(truck, seconds, {"t": temperature, "h": between(30, 70), **position})


class Meters(Devices):
    PROPERTIES = [{"iri": it, "kind": "Counter", "unit": "W.h", "minimum": 0} for it in COUNTERS]
    RULES = [{"property": it, "each": "$.log", "value": f"@[{column}]", "time": {"path": "@[0]", "format": "unix-s"}}
             for column, it in enumerate(COUNTERS, 1)]

    def __init__(self, network, count):
        super().__init__(network, count)
        self.watt_hours = [0] * count

    def upload(self, meters, first, times, readings):
        """Publishes the meters' values at the time `first`, and then those of `times` in messages of some readings."""
        network = self.network
        network.publish([self.report(it, first, is_idle=True) for it in meters])
        for part in chunks(times, readings):
            network.publish([self.report(it, *part) for it in meters])
            network.until("the gateway", lambda: network.backlog() < BACKLOG_MAX)
        network.await_readers()
        progress(f"stored {network.sent} messages")

    def report(self, meter, *times, is_idle=False):
        """Returns a message with both counters at each of these times. No meter exports anything."""
        log = []
        for seconds in times:
            self.watt_hours[meter] += 0 if is_idle else 10 * self.random.randrange(20)
            log.append([int(seconds), 1_000_000 + meter + self.watt_hours[meter], 5_000 + meter])
        return self.message(meter, times[-1], {"log": log}, len(log))
