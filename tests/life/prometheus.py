"""The system's Prometheus, with the alert rules that Pervade ships."""
import json
import urllib.parse

from commands import fetch_json
from testkit import ROOT, Process, free_port

# These alerts describe the machine, or remember for minutes what the checker has done on purpose.
IGNORED = {"PervadeDiskFull", "PervadeDiskSlow", "PervadeClockSkew", "PervadeRestarts", "PervadeValidatorMissing"}
SCRAPE_SECONDS = 3
EVALUATION_SECONDS = 1


class Prometheus:
    def __init__(self, scope):
        self.targets = scope.path / "targets.json"
        self.watch([])
        settings = {
            "global": {"scrape_interval": f"{SCRAPE_SECONDS}s", "evaluation_interval": f"{EVALUATION_SECONDS}s"},
            "rule_files": [str(ROOT / "deploy/monitoring/alerts.yaml")],
            "scrape_configs": [{"job_name": "pervade", "file_sd_configs": [{"files": [str(self.targets)]}]}],
        }
        (scope.path / "prometheus.yaml").write_text(json.dumps(settings))
        self.port = free_port()
        flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{self.port}"]
        Process(scope, "prometheus", ["prometheus", *flags])

    def watch(self, programs):
        self.names = {it.name for it in programs}
        groups = [{"targets": [f"127.0.0.1:{it.metrics_port}"], "labels": {"instance": it.name}} for it in programs]
        draft = self.targets.with_suffix(".draft")
        draft.write_text(json.dumps(groups))
        draft.replace(self.targets)

    def query(self, expression):
        url = f"http://127.0.0.1:{self.port}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
        return fetch_json(url)["data"]["result"]

    def has_evaluated_after(self, time):
        """Returns whether the alerts follow from metrics that all programs have served after a time."""
        scraped = self.query(f"timestamp(up offset {EVALUATION_SECONDS}s) > {time} and up == 1")
        return {it["metric"]["instance"] for it in scraped} >= self.names

    def alerts(self, instance=None):
        """Returns the labels of the raised alerts. A pending one counts, because promtool tests the delays."""
        labels = [it["metric"] for it in self.query("ALERTS")]
        return [it for it in labels if it["alertname"] not in IGNORED and instance in (None, it.get("instance"))]
