/** The stages between a device and a contract, as `pervade explain` prints them. */
import { toHex } from "viem";
import { useClock } from "../clock";
import { count, plural } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import type { Hex } from "../types";
import { Badge, DetailList, Panel, QueryView } from "./layout";
import { type Part, Sentence, spell } from "./sentence";

/** The refresh interval. What a gateway reports changes without a block. */
const REFRESH_MS = 5_000;
/** A list has many triggers, and each needs a request. */
const TRIGGER_REFRESH_MS = 15_000;

type Target = { thing: Hex } | { trigger: Hex } | { request: Hex };

interface Problem {
  reasonParts: Part[];
  fixParts: Part[];
}

interface PathExplanation {
  stages: { name: string; count: number | null; counted: string; problem: Problem | null }[];
  triggers: { problems: Problem[] }[];
  warningsParts: Part[][];
  notesParts: Part[][];
}

const useExplanation = (target: Target, everyMs = 0) => useQuery(`explain ${JSON.stringify(target)}`, () => call<PathExplanation>("pervade_explain", [target]), false, everyMs);
const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
const withCode = (text: string) => text.split("`").map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part));

/** Shows a finding. Only the node's own words have commands in backticks, or get a capital letter. */
const Finding = ({ parts, isCapitalized }: { parts: Part[]; isCapitalized?: boolean }) => (
  <>{parts.map((part, index) => (part.type === "words" ? withCode(isCapitalized && index === 0 ? capitalized(part.text) : part.text) : <Sentence key={index} parts={[part]} />))}</>
);

function passed({ name, count: passes, counted }: PathExplanation["stages"][number]): string {
  if (passes === null) return "not known to this node";
  return name === "fired" ? plural(passes, "time") : `${count(passes)} ${counted}`;
}

/** `fixes` replaces the node's advice for a stage, by its name, if the page has a button for it. */
export function Explanation({ target, fixes = {} }: { target: Target; fixes?: Record<string, string> }) {
  return (
    <Panel title="Diagnosis">
      <QueryView query={useExplanation(target, REFRESH_MS)}>
        {({ stages, warningsParts: warnings, notesParts: notes }) => (
          <div class="diagnosis">
            <DetailList
              items={stages.map((stage) => [
                capitalized(stage.name),
                <>
                  {passed(stage)}{" "}
                  {stage.problem && <><Badge tone="bad">stops here</Badge><p>Reason: <Finding parts={stage.problem.reasonParts} /></p><p>Fix: {fixes[stage.name] ?? <Finding parts={stage.problem.fixParts} />}</p></>}
                </>,
              ])}
            />
            {warnings.map((warning, index) => <p key={index}><Badge tone="wait">warning</Badge> <Finding parts={warning} isCapitalized /></p>)}
            {notes.length > 0 && <details><summary>Notes for the operator</summary>{notes.map((note, index) => <p class="note" key={index}><Finding parts={note} isCapitalized /></p>)}</details>}
          </div>
        )}
      </QueryView>
    </Panel>
  );
}

/** Returns what keeps an active trigger from working. One that has never fired may also just match no reading. */
export function useTriggerProblem(id: bigint, hasFired: boolean): { text?: string; isFaulty: boolean } {
  const { value } = useExplanation({ trigger: toHex(id) }, TRIGGER_REFRESH_MS);
  const clock = useClock();
  const fault = value?.triggers[0]?.problems[0];
  const mismatch = value?.stages.find(({ name }) => name === "matched")?.problem;
  if (mismatch && (fault || !hasFired)) return { text: `Matches nothing: ${spell(mismatch.reasonParts, clock)}`, isFaulty: fault !== undefined };
  return { text: fault && capitalized(spell(fault.reasonParts, clock)), isFaulty: fault !== undefined };
}
