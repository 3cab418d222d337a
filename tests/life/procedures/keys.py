"""The replacement of each key in docs/operate/run-a-network.md. A backup follows each one that the node holds."""
import shutil

import invariants
from commands import Key, field
from consortium import NAMES
from waiting import Refused

from .registry import PARTIES, procedure

ROTATION_REMEDY = "pervade member rotate agent"


def rotate_by_vote(consortium, member, role):
    number = field(member.rotate(f"{role} --no-wait"), "proposal").strip(":")
    consortium.vote(member, consortium.others(member)[:2], number)
    member.rotate(role)


@procedure(of=NAMES)
def rotate_validator_key(consortium, member):
    rotate_by_vote(consortium, member, "validator")
    member.node.note_start()
    member.back_up()


@procedure(of=NAMES)
def rotate_voter_key(consortium, member):
    rotate_by_vote(consortium, member, "voter")


@procedure(of=[*PARTIES, "auditor"])
def rotate_admin_key(consortium, member):
    """The open agreements stay with the old key, and must go on settling."""
    try:
        member.rotate("admin")
    except Refused as refusal:
        if "a part in agreements" not in str(refusal) and "unpaid bills" not in str(refusal):
            raise
        member.rotate("admin --old-account freeze")


@procedure(of=PARTIES)
def lose_admin_key(consortium, member):
    member.admin.file.unlink()
    rotate_by_vote(consortium, member, "admin")


@procedure(of=PARTIES)
def rotate_treasury_key(consortium, member):
    member.rotate("treasury")


@procedure(of=PARTIES)
def rotate_agent_key(consortium, member):
    """Revokes the key first, as after a theft."""
    member.revoke(Key(member.node.directory, "agent").address)
    invariants.check_says_so(consortium, member.node, "PervadeAgentFailing", ROTATION_REMEDY)
    invariants.check_explains(member.node, consortium.agreements[0], ROTATION_REMEDY)

    member.rotate("agent")
    if second := member.second_node:
        shutil.copy(member.node.directory / "agent.json", second.directory)
        second.cli("admin restart")
    for node in member.nodes():
        node.note_start()
    member.back_up()


@procedure(of=NAMES)
def rotate_node_key(consortium, member):
    address = field(member.rotate("node"), "new")
    member.node.note_start()
    for peer in consortium.nodes():
        if peer is not member.node:
            peer.trust(address)
    for each in consortium.members.values():
        each.back_up()


@procedure(of=PARTIES)
def rotate_api_key(consortium, member):
    member.rotate("api")
    if second := member.second_node:
        shutil.copy(member.node.directory / "api-keys.txt", second.directory)
        second.cli("admin reload")
    if member is consortium.supplier:
        consortium.site.restart_gateways()
    member.back_up()
