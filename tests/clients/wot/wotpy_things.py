"""Serves one wotpy thing per protocol, and prints their descriptions as one line of JSON.

Usage: wotpy_things.py BROKER PORT PORT PORT PORT PORT
"""

import asyncio
import json
import sys
from urllib.request import urlopen

from wotpy.protocols.coap.server import CoAPServer
from wotpy.protocols.http.server import HTTPServer
from wotpy.protocols.mqtt.server import MQTTServer
from wotpy.wot.servient import Servient

BROKER, HTTP_PORT, COAP_PORT, *CATALOG_PORTS = sys.argv[1], *map(int, sys.argv[2:])


async def serve(protocol, server, catalogue_port):
    servient = Servient(hostname="127.0.0.1", catalogue_port=catalogue_port)
    servient.add_server(server)
    wot = await servient.start()
    thing = wot.produce(json.dumps({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": f"urn:example:wotpy:{protocol}", "title": f"wotpy-{protocol}",
        "securityDefinitions": {"none": {"scheme": "nosec"}}, "security": "none",
        "properties": {"level": {"type": "integer", "observable": True}},
        "actions": {"double": {"input": {"type": "integer"}, "output": {"type": "integer"}}},
        "events": {"doubled": {"data": {"type": "integer"}}}}))

    async def double(number):
        thing.emit_event("doubled", 2 * number)
        return 2 * number

    thing.set_action_handler("double", double)
    await thing.properties["level"].write(1)
    thing.expose()
    # Fetch in a thread, because this event loop also serves the catalog.
    response = await asyncio.to_thread(urlopen, f"http://127.0.0.1:{catalogue_port}/{thing.url_name}")
    return json.load(response)


async def main():
    servers = {"HTTP": HTTPServer(HTTP_PORT), "CoAP": CoAPServer(COAP_PORT), "MQTT": MQTTServer(BROKER)}
    things = {protocol: await serve(protocol, server, port) for (protocol, server), port in zip(servers.items(), CATALOG_PORTS)}
    print(json.dumps(things), flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
