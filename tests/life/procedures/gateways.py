"""What happens to the gateways. See docs/reference/delivery.md."""
import shutil

import invariants
from gateway import Gateway

from .nodes import miss_a_reading
from .registry import procedure


def do_without(consortium, gateway):
    """Kills a gateway, and checks that the other one publishes the public meter's readings."""
    gateway.process.kill()
    miss_a_reading(consortium)
    invariants.check_meter(consortium, consortium.site.public, consortium.site.acknowledged_until())


@procedure()
def kill_gateway(consortium):
    gateway = consortium.site.gateway
    do_without(consortium, gateway)
    gateway.start()


@procedure()
def lose_gateway_disk(consortium):
    """Destroys the journal of the public meter's second gateway. A private meter has only one."""
    gateway = consortium.site.second_gateway
    do_without(consortium, gateway)
    shutil.rmtree(gateway.directory / "journal")
    gateway.start()


@procedure()
def rotate_gateway_key(consortium):
    supplier = consortium.supplier
    gateway = consortium.site.gateway
    consortium.retired_gateways.add(gateway.key.address)
    supplier.rotate("gateway --no-wait", gateway.directory)
    gateway.restart()
    miss_a_reading(consortium)
    supplier.rotate("gateway", gateway.directory)
    supplier.back_up()


@procedure()
def replace_gateway(consortium):
    """Hands both meters over to another machine, while they report."""
    site = consortium.site
    if consortium.supplier.second_node:
        # A gateway stays with the node that it has moved to, but a handover needs all of them on the command's node.
        site.restart_gateways()
        for gateway in site.gateways():
            gateway.await_contact()
    old = site.gateway
    site.gateway = Gateway(site)
    site.gateway.await_contact()
    for meter in site.meters:
        site.register(meter)
    old.stop()
    consortium.watch()
    consortium.supplier.revoke(old.key.address)
    consortium.retired_gateways.add(old.key.address)
    consortium.supplier.back_up()
