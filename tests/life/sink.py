"""A webhook sink inside a node, and the receiver that records its events."""
import http.server
import json
import threading
from datetime import datetime

from meter import REGISTER
from testkit import free_port


def seconds(text):
    return int(datetime.fromisoformat(text).timestamp())


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["content-length"])))
        sink = self.server.sink
        if sink.is_accepting:
            sink.events.append(event)
        self.send_response(204 if sink.is_accepting else 500)
        self.end_headers()

    def log_message(self, *_):
        pass


class Sink:
    def __init__(self, scope, node):
        self.events = []
        self.is_accepting = True
        port = free_port()
        server = scope.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", port), Receiver))
        server.sink = self
        threading.Thread(target=server.serve_forever, args=[None], daemon=True).start()

        settings = f'[[sink]]\nname = "erp"\nurl = "http://127.0.0.1:{port}/events"\nsecret = "erp.secret"\nprivate = true\n'
        (node.directory / "sinks.toml").write_text(settings)
        node.edit_settings(lambda text: f'sinks = "sinks.toml"\n{text}')

    def data(self, kind):
        return [event["data"] for event in list(self.events) if event["type"] == f"pervade.{kind}.v1"]

    def readings(self, meter):
        found = [it for it in self.data("reading") if it["thing"] == meter.thing and it["property"] == REGISTER]
        return {(seconds(it["time"]), int(it["text"])) for it in found}

    def gaps(self, meter):
        found = [it for it in self.data("gap") if it["stream"] == meter.thing]
        return [range(seconds(it["firstTime"]), seconds(it["lastTime"]) + 1) for it in found]

    def alarms(self, meter):
        return {seconds(it["time"]) for it in self.data("firing") if it["thing"] == meter.thing and it["kind"] == "triggered"}
