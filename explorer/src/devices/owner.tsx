/** What all actions on a thing share: its owner, and the node's review. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { UserChoice } from "../agreements/user";
import { Account } from "../components/names";
import { Prepared } from "../components/prepared";
import type { ThingRecord } from "../types";
import { type User, useUser } from "../wallet";

export const PREPARE = "pervade_prepareThingAction";

/** Returns the user, if the user owns the thing. */
export function useOwner({ owner }: ThingRecord): User | undefined {
  const { user } = useUser();
  return user?.account === owner.toLowerCase() ? user : undefined;
}

/** Says who can change a thing, and lets the user become that account. */
export const OwnerChoice = ({ record }: { record: ThingRecord }) => (
  <div class="fields">
    <p class="note">Only the owner, <Account address={record.owner} />, can manage it and change who has access.</p>
    <UserChoice />
  </div>
);

/** A `ref` that scrolls to an element when it appears. It can be far from the button that opens it. */
export function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: "center" });
}

interface Step {
  /** The `action` of the request. */
  action: object;
  /** The text of the button that signs. */
  label: string;
  /** The confirmation. */
  done?: string;
  onDone?(): void;
}

interface Review {
  isOpen: boolean;
  open(step: Step): void;
  close(): void;
  /** The review while it is open, and then its confirmation. */
  view: ComponentChildren;
}

/** Has the node review one action at a time. Without a signer, it asks the user's wallet for one. */
export function useReview(signer?: User): Review {
  const [step, setStep] = useState<Step>();
  const [done, setDone] = useState<string>();
  const open = (next?: Step) => {
    setStep(next);
    setDone(undefined);
  };
  const finish = () => {
    setStep(undefined);
    setDone(step?.done);
    step?.onDone?.();
  };
  const view = step
    ? <div key={signer?.account} class="signing" ref={reveal}><Prepared method={PREPARE} request={{ action: step.action }} label={step.label} signer={signer && (async () => signer)} onDone={finish} onCancel={() => open()} /></div>
    : <p class="note outcome" role="status">{done}</p>;
  return { isOpen: step !== undefined, open, close: () => step && open(), view };
}
