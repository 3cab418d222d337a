"""Tests of a contract that reads IPFS files from kubo, on development networks as they start."""

import json
import os
import pathlib
import random
import socket
import subprocess
import unittest

import eth_abi
from network import Network, free_ports
from testkit import ROOT, Process, Scope, free_port, is_listening, until

CHUNK_BYTES = 256 * 1024
CONTENT = random.Random(1).randbytes(6 * CHUNK_BYTES)
TOO_LARGE = 5


class Kubo:
    """An IPFS node that is offline, has no peers, and listens only on the loopback interface."""

    def __init__(self, scope):
        self.environment = {"HOME": scope.path, "IPFS_PATH": scope.path / "ipfs", "IPFS_TELEMETRY": "off"}
        self.run("init", "--profile", "test")
        self.port = free_port()
        file = scope.path / "ipfs/config"
        config = json.loads(file.read_text())
        config["Addresses"] |= {"Swarm": [], "API": [], "Gateway": f"/ip4/127.0.0.1/tcp/{self.port}"}
        config |= {"Bootstrap": [], "AutoConf": {"Enabled": False}, "Routing": {"Type": "none"}}
        file.write_text(json.dumps(config))

    def run(self, *arguments, content=b""):
        command = [os.environ["KUBO"], "--offline", *arguments]
        return subprocess.run(command, env=self.environment, input=content, stdout=subprocess.PIPE, check=True).stdout

    def add(self, *flags):
        return self.run("add", "--quieter", *flags, content=CONTENT).strip()

    def start(self, scope):
        daemon = Process(scope, "kubo", [os.environ["KUBO"], "daemon", "--offline"], env=self.environment)
        until("kubo", lambda: daemon.check() and is_listening(self.port))


class Files(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        scope = cls.enterClassContext(Scope())
        cls.kubo = Kubo(scope)
        cls.default = cls.kubo.add()
        cls.small = cls.kubo.add("--cid-version=1", "--chunker=size-8192", "--max-file-links=32")
        cls.large = cls.kubo.add("--cid-version=1", "--chunker=size-1048576")
        cls.wrapped = cls.kubo.add("--cid-version=0", "--raw-leaves=false", "--chunker=size-1048576")
        cls.kubo.start(scope)

    def setUp(self):
        self.scope = self.enterContext(Scope())

    def flags(self, *ports):
        """Returns the flags of the book for IPFS gateways at these ports of localhost."""
        urls = [f"http://localhost:{port}" for port in ports]
        pathlib.Path(self.scope.path, "ipfs.toml").write_text("".join(f"[[ipfs]]\nurl = '{url}'\n" for url in urls))
        return ["--gateway", "ipfs.toml", "--gateway.allow", ",".join(f"{url}/ipfs" for url in urls)]

    def read(self, network, cid, offset):
        """Has a new contract read 100 bytes, and returns them or the failure code."""
        code = (ROOT / "tests/contracts/TrustedData.hex").read_text().strip().removeprefix("0x")
        without_thing = eth_abi.encode(["bytes32", "bytes32"], [bytes(32), bytes(32)])
        contract = network.transact({"data": "0x" + code + without_thing.hex()})["contractAddress"]
        network.send(contract, "askFile(bytes,uint64,uint32)", cid, offset, 100, wei=10**18)

        def outcome():
            try:
                return network.view(contract, "file(bytes,uint64,uint32)", "bytes", cid, offset, 100)
            except AssertionError:
                # The call reverts until the file has arrived.
                return network.view(contract, "failure()", "uint16")

        return until("the file", outcome)

    def test_development_node_reads_files_with_chunks_of_up_to_one_mebibyte(self):
        # The control: kubo answers the name localhost with a redirect.
        with socket.create_connection(("127.0.0.1", self.kubo.port)) as client:
            client.sendall(b"GET /ipfs/%s HTTP/1.1\r\nHost: localhost:%d\r\n\r\n" % (self.small, self.kubo.port))
            self.assertIn(b" 301 ", client.makefile("rb").readline())

        node = Network.dev(self.scope, *self.flags(self.kubo.port))
        self.assertEqual(self.read(node, self.small, 8_150), CONTENT[8_150:8_250])
        self.assertEqual(self.read(node, self.default, CHUNK_BYTES), CONTENT[CHUNK_BYTES : CHUNK_BYTES + 100])
        # The first read proves segments, the second finds them on chain, and the third spans two chunks.
        for offset in (100, 2**19 - 50, 2**20 - 50):
            self.assertEqual(self.read(node, self.large, offset), CONTENT[offset : offset + 100])
        self.assertEqual(self.read(node, self.wrapped, 0), TOO_LARGE)

    def test_devnet_reads_a_file_from_the_second_gateway_while_the_first_searches(self):
        silent = self.scope.enter_context(socket.create_server(("127.0.0.1", 0)))
        flags = self.flags(silent.getsockname()[1], self.kubo.port)
        devnet = Network.devnet(self.scope, 1, "--metrics.port", free_ports(1), *flags)
        self.assertEqual(self.read(devnet, self.small, 0), CONTENT[:100])
