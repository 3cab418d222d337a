/** Descriptions of trigger conditions. */
import type { ComponentChildren } from "preact";
import { count, dateTime, formatQuantity, propertyName, span } from "../format";
import { Thing } from "../components/names";
import { useProperty } from "../components/properties";
import type { Hex } from "../types";

export interface TriggerTerms {
  kind: number;
  thing: Hex;
  otherThing: Hex;
  model: Hex;
  property: Hex;
  comparison: number;
  threshold: bigint;
  exponent: number;
  hysteresis: bigint;
  radiusMeters: number;
  maxAge: bigint;
  firstTime: bigint;
  interval: bigint;
  maxFirings: number;
  action: Hex;
  actionGas: number;
  maxFeePerGas: bigint;
}

/** The result of `triggerOf`: the owner, the settings, the number of firings and whether the trigger is suspended. */
export type Trigger = [Hex, TriggerTerms, number, boolean];

const COMPARISONS = ["falls below", "falls to", "becomes", "is no longer", "rises to", "rises above"];

export function condition({ kind, thing, otherThing, model, property, comparison, threshold, exponent, radiusMeters, firstTime, interval }: TriggerTerms): ComponentChildren {
  const date = dateTime(Number(firstTime) * 1000);
  switch (kind) {
    case 0:
      return <>once, on {date}</>;
    case 1:
      return <>every {span(Number(interval))} starting {date}</>;
    case 2:
      return <ThresholdCondition thing={thing} model={model} property={property} comparison={comparison} threshold={threshold} exponent={exponent} />;
    case 3:
      return <>when <Thing id={thing} /> and <Thing id={otherThing} /> are within {count(radiusMeters)} m</>;
    case 4:
      return <>when <Thing id={thing} /> and <Thing id={otherThing} /> report an encounter</>;
    default:
      return <>whenever <Thing id={thing} /> publishes a message</>;
  }
}

type ThresholdProps = Pick<TriggerTerms, "thing" | "model" | "property" | "comparison" | "threshold" | "exponent">;

function ThresholdCondition({ thing, model, property, comparison, threshold, exponent }: ThresholdProps) {
  const known = useProperty(model, property);
  return <>when the {propertyName(known?.iri ?? null, property)} of <Thing id={thing} /> {COMPARISONS[comparison]} {formatQuantity(threshold, exponent, known?.unit ?? "")}</>;
}
