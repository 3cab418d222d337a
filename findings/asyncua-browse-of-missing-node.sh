#!/usr/bin/env bash
# asyncua 2.1.0, PyPI.
# Standard:  OPC UA
# Source:    OPC 10000-4, the common status codes
# Guess:     A well-formed ID of a node that does not exist gives BadNodeIdUnknown, for Read and Browse alike.
# Behavior:  Browse gives BadNodeIdInvalid, which means that the ID's syntax is wrong.
# Output:    BadNodeIdUnknown BadNodeIdInvalid
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check asyncua==2.1.0
seen=$("$folder/bin/python" - <<'END'
import asyncio
from asyncua import Server, ua

async def main():
    server = Server()
    await server.init()
    node = server.get_node(ua.NodeId("Missing", await server.register_namespace("urn:example:plant")))
    read = await node.read_data_value(raise_on_bad_status=False)
    request = ua.BrowseParameters(NodesToBrowse=[ua.BrowseDescription(NodeId=node.nodeid)])
    browsed = await node.session.browse(request)
    print(read.StatusCode.name, browsed[0].StatusCode.name)

asyncio.run(main())
END
)
echo "$seen"
[ "$seen" = 'BadNodeIdUnknown BadNodeIdInvalid' ]
