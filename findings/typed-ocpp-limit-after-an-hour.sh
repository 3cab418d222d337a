#!/usr/bin/env bash
# typed-ocpp 1.6.2, npm.
# Standard:  OCPP and IEEE 2030.5
# Guess:     A charging profile that allows 11 kW from 12:00 and 4 kW from 13:00 (OCPP 1.6, 7.13) has a limit of 4 kW at 13:30, as the schedule for that hour shows.
# Behavior:  The lookup always uses the first period that has started, so the limit stays at 11 kW.
# Output:    12:30 11000 W, 13:30 11000 W, schedule 11000 4000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund typed-ocpp@1.6.2
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { Models, OCPP16 } from "typed-ocpp";
const manager = new OCPP16.ChargingManager(), station = new Models.ACChargingStation(230);
const periods = [{ startPeriod: 0, limit: 11000 }, { startPeriod: 3600, limit: 4000 }];
const chargingSchedule = { startSchedule: "2026-12-04T12:00:00Z", chargingRateUnit: "W", chargingSchedulePeriod: periods };
const kind = { chargingProfilePurpose: "TxDefaultProfile", chargingProfileKind: "Absolute" };
manager.setChargingProfile({ connectorId: 1, csChargingProfiles: { chargingProfileId: 1, stackLevel: 0, ...kind, chargingSchedule } });
const date = time => new Date(`2026-12-04T${time}:00Z`);
const limit = time => `${time} ${manager.getConnectorLimitsAtDate(date(time), 1, "W", station, 3).charging.max} W`;
const schedule = manager.getConnectorSchedule(date("13:30"), date("14:30"), 1, "W", station, 3);
console.log(`${limit("12:30")}, ${limit("13:30")}, schedule ${schedule.map(({ data }) => data.charging.max).join(" ")}`);
END
)
echo "$seen"
[ "$seen" = '12:30 11000 W, 13:30 11000 W, schedule 11000 4000' ]
