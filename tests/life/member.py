"""A founding member, with its keys, nodes and backup."""
import shutil

from commands import Key, field, pervade
from node import Node


class Member:
    def __init__(self, scope, name):
        self.name = name
        self.node = Node(scope, name)
        self.second_node = None
        self.sink = None
        self.workstation = scope.path / f"{name}-keys"
        self.backup = scope.path / f"{name}-backup"

        pervade(scope.path, f"member init {name} --host 127.0.0.1 --port {self.node.peer_port} --dir {name}")
        self.admin = Key(self.workstation, "admin")
        self.voter = Key(self.workstation, "voter")
        self.treasury = Key(self.workstation, "treasury")

    def nodes(self):
        return [self.node, self.second_node] if self.second_node else [self.node]

    def back_up(self):
        shutil.rmtree(self.backup, ignore_errors=True)
        self.node.cli(f"backup {self.backup} --dir .")

    def rotate(self, arguments, directory="."):
        return self.node.cli(f"member rotate {arguments} --dir {directory} --keys {self.workstation}")

    def revoke(self, address):
        self.node.cli(f"member revoke-account {address} {self.admin}")

    def new_key(self, directory, name):
        key = Key.generate(directory, name)
        self.node.cli(f"fund 10ether {key.file} {self.treasury}")
        return key

    def new_account(self, directory, name):
        key = self.new_key(directory, name)
        consent = self.node.cli(f"member consent {self.name} {key}")
        self.node.cli(f"member add-account {consent} {self.admin}")
        return key

    def validator(self):
        """Returns the ACCOUNT:PUBKEY with which to propose the member's validator."""
        shown = field(self.node.cli("keys show validator.json --password password.txt"), "validator")
        return f"{self.voter.address}:{shown.split(':')[1]}"
