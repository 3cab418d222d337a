"""The steps of docs/operate/upgrade.md, with faults. Each docstring is the step's line in the output."""

import shutil

from machines import install, replace, start_with_kills
from waiting import Broken, Refused, until

OLD_VERSION = 3
NEW_VERSION = 4
# The vote must pass one hour before the activation. The rest is the time for voting on a busy machine.
NOTICE_SECONDS = 3_600 + 900


def found(network):
    """the old release founds a network, and opens agreements"""
    network.found()


def upgrade_gateway(network):
    """a new gateway, killed at its first starts, works with an old node"""
    gateway = network.site.early_gateway
    gateway.stop()
    start_with_kills(gateway, network.new)


def upgrade_half(network):
    """two validators rehearse and upgrade amid kills; a new supplier and an old customer settle"""
    for member in network.supplier, network.auditor:
        node = member.node
        member.back_up()
        rehearse(network, member)
        # The new release also gets a directory that the old one has not closed.
        node.kill()
        start_with_kills(node, network.new)
        node.await_ready()
    # The old customer must understand the new release's offer. After the rollback, so must the supplier.
    network.agree_on(network.site.early_gateway.public_meter)
    network.end_period()


def roll_back(network):
    """a node and a gateway go back to the old release; an old supplier and a new customer settle"""
    replace(network.supplier.node, network.old)
    replace(network.site.early_gateway, network.old)
    network.supplier.node.await_ready()
    upgrade(network, network.customer.node)
    network.end_period()


def vote(network):
    """the validators vote, and the activation waits for the last old validator"""
    # This node will be left behind, with a new gateway. The other gateway stays old, on a new node.
    follower = network.prepare_second_node(network.supplier, network.old)
    follower.start()
    follower.await_ready()
    upgrade(network, network.supplier.node)
    network.site.early_gateway.node = follower
    replace(network.site.early_gateway, network.new)

    # The old release votes too.
    voters = [network.supplier, network.bystander, network.auditor]
    network.decide(voters, f"upgrade {NEW_VERSION} --in {NOTICE_SECONDS}s")
    network.skip_to(network.clock.now() + NOTICE_SECONDS)
    node = network.auditor.node
    until("the status names the ready validators", lambda: "power 3 of 4 is ready" in node.cli("status"))
    network.await_block(node, node.head() + 2)
    if protocol(node)["version"] != OLD_VERSION:
        raise Broken(f"the version has changed although a validator is not ready: {protocol(node)}")


def activate(network):
    """the version activates amid kills; an old node stops, and continues once upgraded"""
    # The last validator's first proposal activates the version. The customer is down then, and executes that block
    # as it catches up. The supplier and the auditor are killed at once, so they may have to execute that block again.
    replace(network.bystander.node, network.new)
    network.customer.node.kill()
    witnesses = [network.supplier.node, network.auditor.node]
    until("the version activates", lambda: any(protocol(it)["version"] == NEW_VERSION for it in witnesses))
    for node in witnesses:
        node.kill()
    network.customer.node.start()
    network.auditor.node.start()
    # Migrations wait for the first start after the activation.
    start_with_kills(network.supplier.node, network.new)

    for member in network.members.values():
        await_activation(member.node)
    check_left_behind(network, network.supplier.second_node, network.site.early_gateway)
    network.supplier.second_node.stop()
    start_with_kills(network.supplier.second_node, network.new)


def settle(network):
    """the old release refuses an activated directory; old and new agreements settle, with an old gateway's readings"""
    node = network.bystander.node
    replace(node, network.old)
    until(f"the old release on {node.name} exits", lambda: node.process.child.poll() is not None)
    if "install a newer release" not in (last_words := node.process.log()[-1_000:]):
        raise Broken(f"the old release exits without asking for a newer one: {last_words}")
    start_with_kills(node, network.new)
    node.await_ready()

    network.agree_on(network.site.late_gateway.public_meter)
    network.end_period()


def upgrade_last_gateway(network):
    """the last gateway is upgraded, and both are killed at their first starts after the activation"""
    for gateway in network.site.gateways:
        gateway.process.kill()
        start_with_kills(gateway, network.new)


def sync_from_genesis(network):
    """a new node executes every block from the genesis block, across the activation"""
    node = network.prepare_second_node(network.auditor, network.new)
    node.start("--syncmode full")
    await_activation(node)
    # Only a node that has executed the old blocks has their state.
    node.rpc("eth_getBalance", network.auditor.treasury.address, "0x1")


def sync_from_snapshots(network):
    """a new node starts from its peers' snapshot, and a validator from a snapshot file of the new version"""
    # The previous step's node is no longer needed, and slows a small machine down.
    network.auditor.second_node.stop()
    network.auditor.second_node = None

    node = network.prepare_second_node(network.customer, network.new)
    node.start("--syncmode snap --backfill 0")
    until(f"{node.name} downloads a snapshot", lambda: "snapshot download complete" in node.process.log())

    file = network.scope.path / "chain.snapshot"
    network.auditor.node.cli(f"export --snapshot --datadir data --history.blocks 1 {file}")
    validator = network.bystander.node
    validator.stop()
    shutil.rmtree(validator.directory / "data/db")
    validator.cli(f"import --snapshot --datadir data --chain genesis.json {file}")
    validator.start("--backfill 0")


STEPS = [
    found,
    upgrade_gateway,
    upgrade_half,
    roll_back,
    vote,
    activate,
    settle,
    upgrade_last_gateway,
    sync_from_genesis,
    sync_from_snapshots,
]


def protocol(node):
    return node.rpc("pervade_nodeStatus")["protocol"]


def rehearse(network, member):
    """Rehearses the upgrade next to the running old node. The rollback relies on what the rehearsal promises."""
    node = member.node
    install(node, network.new)
    node.cli(f"member backup-key --dir . --keys {member.workstation}")
    output = node.cli("datadir rehearse --datadir data")
    if f"possible to a release with protocol version {OLD_VERSION}" not in output:
        raise Broken(f"the rehearsal on {node.name} rules out going back:\n{output}")


def upgrade(network, node):
    replace(node, network.new)
    node.await_ready()


def await_activation(node):
    node.await_ready()
    until(f"{node.name} runs version {NEW_VERSION}", lambda: protocol(node)["version"] == NEW_VERSION)


def version_of(node, number):
    # The first two bytes of a header's nonce are its protocol version, minus 1.
    return int(node.rpc("eth_getBlockByNumber", hex(number), False)["nonce"][2:6], 16) + 1


def check_left_behind(network, node, gateway):
    """Checks that an old node stops at the last old block, serves reads, and refuses transactions."""
    until(f"{node.name} stops", lambda: protocol(node)["upgradeRequired"])
    last = node.head()
    upgraded = network.auditor.node
    network.await_block(upgraded, last + 1)
    versions = [version_of(upgraded, last), version_of(upgraded, last + 1)]
    if versions != [OLD_VERSION, NEW_VERSION]:
        raise Broken(
            f"{node.name} has stopped after block {last}, but that block and the next have the versions {versions}"
        )

    try:
        answer = node.cli(f"fund 1wei {network.customer.admin.address} {network.supplier.admin}")
    except Refused as refusal:
        answer = str(refusal)
    if "upgrade required" not in answer:
        raise Broken(f"{node.name} does not refuse a transaction with `upgrade required`: {answer}")

    # The gateway must keep the readings that arrive meanwhile.
    until("the gateway names its problem", lambda: "upgrade required" in str(gateway.status().get("problem")))
    now = network.clock.now()
    until("the meters report", lambda: network.site.acknowledged_until() > now)
    if node.head() != last:
        raise Broken(f"{node.name} has gone on from block {last} to {node.head()}")
