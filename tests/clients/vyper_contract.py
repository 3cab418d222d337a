"""Tests the Vyper interfaces against a development node: vyper_contract.py HTTP_URL VYPER"""

import json
import pathlib
import subprocess
import sys
import time
from uuid import uuid4

from eth_account import Account

from pervade_client import Device, Ed25519Key, connect

HTTP, VYPER = sys.argv[1:]
CONTRACTS = pathlib.Path(__file__).resolve().parent.parent.parent / "contracts"
MNEMONIC = "test test test test test test test test test test test junk"


def vyper(file, output):
    return subprocess.check_output([VYPER, "-p", CONTRACTS, "-f", output, CONTRACTS / "vyper" / file], text=True).strip()


def signature(function):
    def name(parameter):
        members = ",".join(map(name, parameter.get("components", [])))
        return parameter["type"].replace("tuple", f"({members})")

    return function["name"], [name(one) for one in function["inputs"]], [name(one) for one in function["outputs"]]


Account.enable_unaudited_hdwallet_features()
owner = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/6")
w3 = connect(HTTP, owner)

precompiles = {"IThings": w3.pervade.things, "IContractDatabase": w3.pervade.database,
               "IPrivateStreams": w3.pervade.private_streams, "ISemantics": w3.pervade.semantics, "IGovernance": w3.pervade.governance}
for interface, precompile in precompiles.items():
    wanted = [signature(item) for item in precompile.abi if item["type"] == "function" and item["name"] != "range"]
    assert sorted(map(signature, json.loads(vyper(f"{interface}.vyi", "abi")))) == sorted(wanted), interface
print("ok   the interfaces have the signatures of the precompiles")

sensor = Device(owner.address, uuid4().urn, Ed25519Key(), w3.pervade.signing_domain())
w3.pervade.register(sensor, {"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "Sensor",
                             "securityDefinitions": {"none": {"scheme": "nosec"}}, "security": "none"})
mapping = w3.pervade.define(CONTRACTS / "models/climate/json-sensor.mapping.json")
model = w3.pervade.semantics.functions.mappingOf(mapping).call()[0]
factory = w3.eth.contract(abi=vyper("Alarm.vy", "abi"), bytecode=vyper("Alarm.vy", "bytecode"))
alarm = factory(w3.eth.wait_for_transaction_receipt(factory.constructor().transact()).contractAddress)
w3.pervade.grant(sensor, alarm.address)
temperature = "http://qudt.org/vocab/quantitykind/Temperature"
w3.pervade.send(alarm.functions.arm(w3.pervade.resolve(sensor), model, temperature, 30), 10**17)
w3.pervade.publish(sensor.sign({"temperature": 31}, mapping))
deadline = time.monotonic() + 30
while alarm.functions.alarms().call() != 1:
    assert time.monotonic() < deadline, "the trigger did not call the contract"
    time.sleep(0.1)
print("ok   a trigger calls a Vyper contract")
print("2 passed, 0 failed")
