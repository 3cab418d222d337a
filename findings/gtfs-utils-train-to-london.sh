#!/usr/bin/env bash
# gtfs-utils 5.1.0, npm.
# Standard:  GTFS
# Guess:     A Paris operator's train that is scheduled in London at 14:20 arrives at 12:20 UTC, because all times use the operator's time zone, even at stops in another zone (GTFS, stops.txt, stop_timezone).
# Behavior:  At such a stop, times are interpreted in the stop's zone, so the train is an hour late.
# Output:    Paris 10:00, London 13:20
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gtfs-utils@5.1.0
cd "$folder"
seen=$(node - <<'END'
const computeStopovers = require("gtfs-utils/compute-stopovers");
const service = { service_id: "daily", start_date: "20260706", end_date: "20260706" };
for (const day of ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]) service[day] = "1";
const call = (stop_id, stop_sequence, time) => ({ trip_id: "1", stop_id, stop_sequence, arrival_time: time, departure_time: time });
const files = {
  trips: [{ trip_id: "1", route_id: "1", service_id: "daily" }],
  calendar: [service],
  stops: [{ stop_id: "Paris", stop_timezone: "" }, { stop_id: "London", stop_timezone: "Europe/London" }],
  stop_times: [call("Paris", "1", "12:00:00"), call("London", "2", "14:20:00")],
};
async function* read(rows = []) {
  yield* rows;
}
(async () => {
  const seen = [];
  for await (const stop of computeStopovers(async name => read(files[name]), "Europe/Paris")) {
    seen.push(`${stop.stop_id} ${new Date(stop.arrival * 1000).toISOString().slice(11, 16)}`);
  }
  console.log(seen.join(", "));
})();
END
)
echo "$seen"
[ "$seen" = 'Paris 10:00, London 13:20' ]
