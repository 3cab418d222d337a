"""What happens to the whole network. See docs/operate/run-a-network.md."""
import invariants
from consortium import NAMES
from waiting import until

from .nodes import miss_a_reading
from .registry import procedure


@procedure()
def halt(consortium):
    """Kills half of the validators until the others have noticed, while the gateway collects a backlog."""
    lost = [consortium.auditor.node, consortium.bystander.node]
    for node in lost:
        node.kill()
    invariants.check_says_so(consortium, consortium.supplier.node, "PervadeConsensusStalled", "\nnext ")
    miss_a_reading(consortium)
    for node in lost:
        node.start()


@procedure(of=NAMES)
def expel(consortium, member):
    """Expels a member and reinstates it, so that the network keeps its four validators."""
    others = consortium.others(member)
    remove_validator(consortium, member)
    consortium.decide(others, f"member --expel {member.name}")
    consortium.await_effect(others[-1].node)
    if member is not consortium.bystander:
        invariants.check_says_so(consortium, member.node, "PervadeAgentFailing", "expelled")
    # Two nodes of one member can stay connected to each other if they have missed the last vote.
    if not member.second_node:
        invariants.check_says_so(consortium, member.node, "PervadeNoPeers", "expelled")
    address = member.node.address()
    peers = [node for it in others for node in it.nodes()]
    for peer in peers:
        peer.distrust(address)
    miss_a_reading(consortium)

    consortium.decide(others, f"member {member.name} {member.admin.address}")
    for peer in peers:
        peer.trust(address)
    consortium.await_effect(others[-1].node)
    add_validator(consortium, member)


def remove_validator(consortium, member):
    others = consortium.others(member)
    consortium.decide(others, f"validator --remove {member.voter.address}")
    await_validators(consortium, 3)


def add_validator(consortium, member):
    consortium.decide(consortium.others(member), f"validator {member.validator()}")
    await_validators(consortium, 4)


def await_validators(consortium, count):
    for member in consortium.members.values():
        until(f"{member.name} knows {count} validators", lambda: member.node.rpc("pervade_nodeStatus")["validators"] == count)
