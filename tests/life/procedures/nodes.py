"""What happens to one member's nodes. See run-a-node.md, backups.md, sync-a-node.md and second-node.md in docs/operate."""
import re
import shutil

import invariants
from commands import pervade
from consortium import NAMES
from node import KEPT_BLOCKS, Node
from waiting import Refused, until

from .registry import PARTIES, PRUNERS, procedure

# A node never deletes the 256 ancestors of a block whose state it keeps, and writes that state some blocks late.
UNPRUNABLE_BLOCKS = KEPT_BLOCKS + 256 + 16
PRUNE = f"datadir prune --datadir data --keep {KEPT_BLOCKS} --keep-blocks"
# This is what the default does on a chain with more than 50,000 blocks.
SNAPSHOT = "--syncmode snap"


def miss_a_reading(consortium):
    before = consortium.site.acknowledged_until()
    until("the meters report", lambda: consortium.site.acknowledged_until() > before)


def miss_a_batch(consortium, member):
    """Waits until a private reading is on chain while a member's node is down. Without the supplier's node, none may get there."""
    miss_a_reading(consortium)
    if member is not consortium.supplier:
        invariants.check_member(consortium, consortium.supplier, consortium.site.private, consortium.site.acknowledged_until())


def outgrow_the_founding(consortium):
    """Lets the chain reach a block after the first offers at which peers make a snapshot, which is a power of two."""
    consortium.grow_to(1 << consortium.founded_block.bit_length())


@procedure(of=NAMES)
def restart(consortium, member):
    member.node.stop()
    miss_a_batch(consortium, member)
    member.node.start()


@procedure(of=NAMES)
def kill(consortium, member):
    member.node.kill()
    miss_a_batch(consortium, member)
    member.node.start()


@procedure(of=PARTIES)
def back_up(consortium, member):
    member.back_up()


@procedure(of=NAMES)
def restore(consortium, member):
    """Loses the machine, and restores the last backup."""
    node = member.node
    outgrow_the_founding(consortium)
    # A private batch that no other node has fetched yet would be lost, as the book says.
    with consortium.site.uplink:
        invariants.check_readings(consortium)
        node.kill()
    shutil.rmtree(node.directory)
    pervade(consortium.scope.path, f"restore {member.backup} --dir {node.directory} --yes")
    node.start(SNAPSHOT if member.name in PRUNERS else "")


@procedure(of=PRUNERS)
def sync_from_snapshot(consortium, member):
    """Replaces the database, as after a corruption."""
    outgrow_the_founding(consortium)
    member.node.stop()
    shutil.rmtree(member.node.directory / "data/db")
    member.node.start(SNAPSHOT)


@procedure(of=PRUNERS)
def prune(consortium, member):
    """Deletes as many blocks as the command allows, and lets the node go on pruning."""
    node = member.node
    consortium.grow_to(consortium.founded_block + UNPRUNABLE_BLOCKS)
    node.stop()
    try:
        node.cli(f"{PRUNE} {KEPT_BLOCKS}")
    except Refused as refusal:
        if not (needed := re.search(r"need the latest (\d+) blocks", str(refusal))):
            raise
        node.cli(f"{PRUNE} {needed[1]}")
    node.keep_few_blocks()
    node.start()
    node.await_ready()
    if not any(member in it.parties for it in consortium.agreements):
        await_pruned(consortium, node)
    member.back_up()


@procedure(of=PRUNERS)
def prune_too_much(consortium, member):
    """Deletes the blocks of open and ended agreements, as on a full disk. The node may fetch them again only later."""
    node = member.node
    consortium.grow_to(consortium.founded_block + UNPRUNABLE_BLOCKS)
    node.stop()
    node.cli(f"{PRUNE} {KEPT_BLOCKS} --ignore-agreements")
    node.keep_few_blocks()
    node.start("--history.agreements 0")
    node.await_ready()
    await_pruned(consortium, node)
    invariants.check_records(consortium, member)
    node.restart()
    member.back_up()


def await_pruned(consortium, node):
    until(f"{node.name} prunes the first offers", lambda: not node.has_block(consortium.founded_block))


@procedure(of=PARTIES, only_if=lambda member: not member.second_node)
def add_second_node(consortium, member):
    outgrow_the_founding(consortium)
    second = Node(consortium.scope, f"{member.name}-second")
    member.node.cli(f"member second-node {second.directory} --host 127.0.0.1 --port {second.peer_port} --dir . {member.admin}")
    member.node.cli("admin reload")
    second.start(SNAPSHOT)
    member.second_node = second
    second.await_ready()
    until("the second node has all batches", lambda: not any(it["missing"] for it in second.rpc("pervade_privateStatus")["streams"]))
    announce_nodes(consortium, member)


@procedure(of=PARTIES, only_if=lambda member: member.second_node)
def lose_second_node(consortium, member):
    second = member.second_node
    second.kill()
    member.second_node = None
    member.node.cli(f"member remove-node {second.address()} {member.admin}")
    member.node.distrust(second.address())
    shutil.rmtree(second.directory)
    announce_nodes(consortium, member)


def announce_nodes(consortium, member):
    if member is consortium.supplier:
        consortium.site.restart_gateways()
    consortium.watch()
    member.back_up()
