/**
 * Finds the clean-ups that may undo a step whose result a fork reuses. A journal does not say which step a clean-up
 * undoes, so this goes by where it was registered. A fork's copy of a step keeps the step's request id.
 */
import { isObject } from "../../../shared/core/contract/json.ts";
import {
  areConcurrent,
  foldJournal,
  isInside,
  isWithin,
  keyOf,
  withAncestors,
} from "../../../shared/workflows/language/engine/journal.ts";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { MANAGER_STEPS } from "../application.ts";
import type { ManagerStep } from "../extension.ts";

/** `cleanUp` is a `defer`, or a step of a `catch` or `finally` block. `step` is the first reused one that it may undo. */
export type Undo = { readonly cleanUp: JournalEntry; readonly step: JournalEntry; readonly hasRun: boolean };

const addedKinds = (matches: (step: ManagerStep) => boolean): string[] =>
  [...MANAGER_STEPS].filter(([, step]) => matches(step)).map(([kind]) => kind);

const CHANGING_KINDS: ReadonlySet<string> = new Set([
  "call",
  "child",
  "turn",
  "ask",
  "post",
  "request",
  ...addedKinds(({ changes }) => changes !== undefined),
]);
const USUAL_CLEAN_UPS = ["call", ...addedKinds(({ isUsualCleanUp }) => isUsualCleanUp === true)];

export const mayChange = ({ kind, requestId, readOnly, error }: JournalEntry): boolean =>
  CHANGING_KINDS.has(kind) &&
  requestId !== undefined &&
  readOnly !== true &&
  !(isObject(error?.detail) && error.detail["outcome"] === "not-executed");

export const hasChanged = (entry: JournalEntry): boolean =>
  mayChange(entry) && (entry.status === "ok" || entry.unconfirmed === true);

export type Reuse = {
  /** The request ids of the steps that the fork copies. */
  readonly copied: ReadonlySet<string | undefined>;
  /** The keys of the steps that began before the fork's first own step. */
  readonly earlier: ReadonlySet<string>;
  /** The key of that step. */
  readonly step: string;
};

/** `journal` is that of any run that shares steps with the fork. Unless `isOver`, its clean-ups can still run. */
export function findUndos(journal: readonly JournalEntry[], isOver: boolean, reuse: Reuse): Undo[] {
  const steps = [...foldJournal(journal).values()];
  const isCopied = ({ requestId }: JournalEntry): boolean => reuse.copied.has(requestId);
  const changes = steps.filter((step) => mayChange(step) && !isInside("defer", step.scope));
  const reused = changes.filter((step) => isCopied(step) && hasChanged(step));
  if (reused.length === 0) return [];
  // What each clean-up changed that the fork does not know of.
  const actions = new Map<string, JournalEntry[]>();
  for (const step of steps.filter((each) => mayChange(each) && !isCopied(each))) {
    const key = withAncestors(step.scope).find((path) => /\/defer:[^/]*$/.test(path));
    if (key !== undefined) actions.set(key, [...(actions.get(key) ?? []), step]);
  }
  const failedInputs = new Set(steps.filter(({ status }) => status === "failed").map(({ inputHash }) => inputHash));
  // A handler that prompts an agent, or retries what failed, carries the work on. So does a fork at its step.
  const isUndoingHandler = (step: JournalEntry): boolean =>
    step.inHandler === true &&
    !["turn", "ask"].includes(step.kind) &&
    !(step.status === "ok" && failedInputs.has(step.inputHash)) &&
    keyOf(step) !== reuse.step;
  for (const step of changes) if (isUndoingHandler(step) && !isCopied(step)) actions.set(keyOf(step), [step]);

  return steps.flatMap((cleanUp): Undo | [] => {
    const { kind, scope, seq, state } = cleanUp;
    const acted = actions.get(keyOf(cleanUp));
    const mayRun = kind === "defer" && state === "pending" && !isOver;
    if (acted === undefined && !mayRun) return [];
    // A post reports what happened. It can take back only another post.
    const onlyPosts = !mayRun && acted?.every((each) => each.kind === "post") === true;
    const isUndoable = (step: JournalEntry): boolean => !onlyPosts || step.kind === "post";
    // A clean-up that was registered after the fork's step is taken to concern the change just before it, and the
    // changes of the kinds that it made itself. So releasing a lock does not prevent the reuse of an agent's turn.
    const isLater = kind === "defer" && !reuse.earlier.has(keyOf(cleanUp));
    const last =
      isLater && changes.findLast((each) => each.seq < seq && isWithin(each.scope, scope) && isUndoable(each));
    const kinds = new Set(acted?.map((each) => each.kind) ?? USUAL_CLEAN_UPS);
    const step = reused.find(
      (each) =>
        each === last || (isUndoable(each) && !areConcurrent(each.scope, scope) && (!isLater || kinds.has(each.kind))),
    );
    return step === undefined ? [] : { cleanUp, step, hasRun: acted !== undefined };
  });
}
