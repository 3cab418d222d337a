"""What happens to the gateway. See docs/reference/delivery.md."""
from gateway import Gateway

from .keys import revoke
from .nodes import miss_a_reading
from .registry import procedure


@procedure()
def kill_gateway(consortium):
    gateway = consortium.site.gateway
    gateway.process.kill()
    miss_a_reading(consortium)
    gateway.start()


@procedure()
def rotate_gateway_key(consortium):
    site = consortium.site
    old = site.gateway.key
    site.gateway.key = site.supplier.new_account("gateway")
    site.gateway.restart()
    miss_a_reading(consortium)
    site.supplier.node.cli(f"gateway replace {old.address} {site.gateway.key.address} {site.owner}")
    retire(consortium, old)


@procedure()
def replace_gateway(consortium):
    """Hands both meters over to another machine, while they report."""
    site = consortium.site
    old = site.gateway
    site.gateway = Gateway(site)
    site.gateway.await_contact()
    for meter in site.meters:
        meter.register(site.supplier.node, site.owner, site.gateway)
    old.stop()
    consortium.watch()
    retire(consortium, old.key)


def retire(consortium, key):
    revoke(consortium.supplier, key.address)
    consortium.retired_gateways.add(key.address)
    consortium.supplier.back_up()
