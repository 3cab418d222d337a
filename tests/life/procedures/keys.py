"""The replacement of each key in docs/operate/run-a-network.md, as after a theft. A backup follows each one."""
import secrets
import shutil

import invariants
from commands import write_secret
from consortium import NAMES

from .network import add_validator, remove_validator
from .registry import PARTIES, procedure


def revoke(member, address):
    member.node.cli(f"member revoke-account {address} {member.admin}")


@procedure(of=NAMES)
def rotate_validator_key(consortium, member):
    node = member.node
    voters = [member, *consortium.others(member)[:2]]
    number = consortium.decide(voters, "key-rotation --dir next")
    consortium.await_block(node, voters[-1].node.head())
    node.cli(f"governance vote {number} --key next/validator.json --password next/password.txt")
    node.stop()
    shutil.rmtree(node.directory / "data/consensus")
    for name in "validator.json", "password.txt":
        (node.directory / "next" / name).replace(node.directory / name)
    (node.directory / "next").rmdir()
    node.start()
    node.await_ready()
    member.back_up()


@procedure(of=NAMES)
def rotate_voter_key(consortium, member):
    remove_validator(consortium, member)
    revoke(member, member.voter.address)
    member.voter = member.new_account("voter")
    member.node.cli(f"agreement agent --yes {member.voter}")
    add_validator(consortium, member)


@procedure(of=PARTIES)
def rotate_admin_key(consortium, member):
    """The open agreements stay with the old key, and must go on settling."""
    old = member.admin
    member.admin = member.new_account("admin")
    consortium.decide(consortium.others(member), f"member {member.name} {member.admin.address}")
    consortium.await_block(member.node, consortium.others(member)[-1].node.head() + 2)
    revoke(member, old.address)
    member.has_revoked_admin = True


@procedure(of=PARTIES)
def rotate_treasury_key(consortium, member):
    old = member.treasury
    member.treasury = member.new_account("treasury")
    balance = int(member.node.rpc("eth_getBalance", old.address, "latest"), 16)
    member.node.cli(f"fund {balance // 10**18 - 1}ether {member.treasury.address} {old}")
    revoke(member, old.address)


# A revoked admin cannot name the new agent for its agreements, which is a known fault.
@procedure(of=PARTIES, only_if=lambda member: not member.has_revoked_admin)
def rotate_agent_key(consortium, member):
    revoke(member, member.agent)
    invariants.check_says_so(consortium, member.node, "PervadeAgentFailing", "pervade agreement agent")
    invariants.check_explains(member.node, consortium.agreements[0], "pervade agreement agent")

    agent = member.new_account("agent")
    member.agent = agent.address
    for node in member.nodes():
        node.stop()
        shutil.copy(agent.file, node.directory / "agent.json")
        shutil.copy(agent.password, node.directory / "agent-password.txt")
        node.start()
        node.await_ready()
    for key in member.admin, member.voter:
        member.node.cli(f"agreement agent --yes {key}")
    member.back_up()


@procedure(of=NAMES)
def rotate_node_key(consortium, member):
    node = member.node
    old = node.address()
    (node.directory / "nodekey").unlink()
    new = node.address()
    node.cli(f"member add-node {new} {member.admin}")
    node.cli(f"member remove-node {old} {member.admin}")
    for peer in consortium.nodes():
        if peer is not node:
            peer.distrust(old)
            peer.cli(f"member trust {new} --dir .")
            peer.cli("admin reload")
    node.restart()
    node.await_ready()
    for each in consortium.members.values():
        each.back_up()


@procedure(of=PARTIES)
def rotate_api_key(consortium, member):
    line = f"{secrets.token_hex(24)} read,send,private\n"
    for node in member.nodes():
        write_secret(node.directory / "api-keys.txt", line)
        node.cli("admin reload")
    if member is consortium.supplier:
        consortium.site.gateway.restart()
    member.back_up()
