#!/usr/bin/env bash
# gtfs-utils 5.1.0, npm.
# Standard:  GTFS
# Guess:     A bus that runs every twenty minutes from 8:00 to 9:00 departs at 8:00, 8:20 and 8:40 (GTFS, frequencies.txt, exact_times 1). The 0:00 in its stop times is only the origin for travel times.
# Behavior:  The bus departs at midnight and at 8:40. Each departure overwrites the previous one, and the template is treated as a trip.
# Output:    00:00 08:40
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gtfs-utils@5.1.0
cd "$folder"
seen=$(node - <<'END'
const computeStopovers = require("gtfs-utils/compute-stopovers");
const service = { service_id: "daily", start_date: "20260706", end_date: "20260706" };
for (const day of ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]) service[day] = "1";
const files = {
  trips: [{ trip_id: "1", route_id: "1", service_id: "daily" }],
  calendar: [service],
  stops: [{ stop_id: "harbour" }],
  stop_times: [{ trip_id: "1", stop_id: "harbour", stop_sequence: "1", arrival_time: "00:00:00", departure_time: "00:00:00" }],
  frequencies: [{ trip_id: "1", start_time: "08:00:00", end_time: "09:00:00", headway_secs: "1200", exact_times: "1" }],
};
async function* read(rows = []) {
  yield* rows;
}
(async () => {
  const seen = [];
  for await (const stop of computeStopovers(async name => read(files[name]), "UTC")) {
    seen.push(new Date(stop.departure * 1000).toISOString().slice(11, 16));
  }
  console.log(seen.join(" "));
})();
END
)
echo "$seen"
[ "$seen" = '00:00 08:40' ]
