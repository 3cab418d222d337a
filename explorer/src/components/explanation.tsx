/** The stages between a device and a contract, as `pervade explain` prints them. */
import { toHex } from "viem";
import { count } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import type { Hex } from "../types";
import { Badge, DetailList, Panel, QueryView } from "./layout";

/** The refresh interval. What a gateway reports changes without a block. */
const REFRESH_MS = 5_000;
/** A list has many triggers, and each needs a request. */
const TRIGGER_REFRESH_MS = 15_000;

type Target = { thing: Hex } | { trigger: Hex } | { request: Hex };

interface Problem {
  reason: string;
  fix: string;
}

interface PathExplanation {
  stages: { name: string; count: number | null; counted: string; problem: Problem | null }[];
  triggers: { problems: Problem[] }[];
  warnings: string[];
  notes: string[];
}

const useExplanation = (target: Target, everyMs = 0) => useQuery(`explain ${JSON.stringify(target)}`, () => call<PathExplanation>("pervade_explain", [target]), false, everyMs);
const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
const withCode = (text: string) => text.split("`").map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part));

/** `fixes` replaces the node's advice for a stage, by its name, if the page has a button for it. */
export function Explanation({ target, fixes = {} }: { target: Target; fixes?: Record<string, string> }) {
  return (
    <Panel title="Diagnosis">
      <QueryView query={useExplanation(target, REFRESH_MS)}>
        {({ stages, warnings, notes }) => (
          <div class="diagnosis">
            <DetailList
              items={stages.map((stage) => [
                capitalized(stage.name),
                <>
                  {stage.count === null ? "not known to this node" : `${count(stage.count)} ${stage.counted}`}{" "}
                  {stage.problem && <><Badge tone="bad">stops here</Badge><p>Reason: {withCode(stage.problem.reason)}</p><p>Fix: {fixes[stage.name] ?? withCode(stage.problem.fix)}</p></>}
                </>,
              ])}
            />
            {warnings.map((warning) => <p key={warning}><Badge tone="wait">warning</Badge> {withCode(capitalized(warning))}</p>)}
            {notes.length > 0 && <details><summary>Notes for the operator</summary>{notes.map((note) => <p class="note" key={note}>{withCode(capitalized(note))}</p>)}</details>}
          </div>
        )}
      </QueryView>
    </Panel>
  );
}

/** Returns what keeps an active trigger from working. One that has never fired may also just match no reading. */
export function useTriggerProblem(id: bigint, hasFired: boolean): { text?: string; isFaulty: boolean } {
  const { value } = useExplanation({ trigger: toHex(id) }, TRIGGER_REFRESH_MS);
  const fault = value?.triggers[0]?.problems[0];
  const mismatch = value?.stages.find(({ name }) => name === "matched")?.problem;
  if (mismatch && (fault || !hasFired)) return { text: `Matches nothing: ${mismatch.reason}`, isFaulty: fault !== undefined };
  return { text: fault && capitalized(fault.reason), isFaulty: fault !== undefined };
}
