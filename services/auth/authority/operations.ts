/**
 * Finds unfinished activations, takeovers and retirements (§13.1). Each freezes its lifecycle's gate until it is done,
 * so a frozen gate reveals one. The operator can list them, and a new primary resumes the retirements.
 *
 * Invariants
 * 1. An operation resumes under the ID stored in its gate. Nothing here opens a gate, however long it has been frozen.
 * 2. A gate does not name its actor, so that is read from the UID's reservation row. A gate without one is reported and
 *    left alone.
 * 3. A retirement that cannot finish yet is reported and retried for as long as this process is the primary.
 */
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { managedRetirementOpId } from "../../../shared/identity/server/lifecycle/retirement.ts";
import { CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import { type Principal, principal } from "../../../shared/core/contract/principals.ts";
import { type GateOperation, GateRow, HeadRow, ledgerKey, uidOfGate } from "../../../shared/identity/rows/ledger.ts";
import type { LedgerPage, AuthorityDeps } from "./dependencies.ts";
import { finishActorRetirement } from "./retire.ts";

export type UnfinishedOperation = Principal & GateOperation & { readonly lifecycleUid: string };

export type UnfinishedOperationPage = {
  /** The unfinished operations. */
  readonly held: readonly UnfinishedOperation[];
  /** Keys of rows that are corrupt or whose actor is unknown. */
  readonly unreadable: readonly string[];
  /** Absent on the last page. */
  readonly cursor?: number;
};

type Deps = Pick<AuthorityDeps, "ledger" | "ledgerPage">;

const gatePage = ({ ledgerPage }: Deps, from?: number): Promise<LedgerPage> =>
  ledgerPage("auth", ledgerKey.allGates, from);

export async function listFrozenGates(deps: Deps, from?: number): Promise<UnfinishedOperationPage> {
  return classifyGates(deps, await gatePage(deps, from));
}

/**
 * Like `listFrozenGates`, but a listing skips the gates in which earlier ones have found nothing. Every finished run leaves a gate, and
 * one that changes moves to the end.
 */
export function createFrozenGateList(deps: Deps): (from?: number) => Promise<UnfinishedOperationPage> {
  /** No gate up to this one has a finding. It is retired, and so stays unchanged unless it is pruned or the broker loses rows. */
  let checked: LedgerPage["rows"][number] | undefined;
  /** The cursor of the next page, if no gate before that has a finding. */
  let cleanCursor: number | undefined;
  const firstPage = async (): Promise<LedgerPage> => {
    const start = checked;
    const page = await gatePage(deps, start?.seq);
    const [first] = page.rows;
    if (start === undefined || (first?.seq === start.seq && first.timeMs === start.timeMs)) return page;
    checked = undefined;
    return gatePage(deps);
  };
  return async (from) => {
    const page = await (from === undefined ? firstPage() : gatePage(deps, from));
    const found = await classifyGates(deps, page);
    if (from !== undefined && from !== cleanCursor) return found;
    const isClean = found.held.length + found.unreadable.length === 0;
    const lastRetired = page.rows.findLast(({ value }) => GateRow.safeParse(value).data?.state === "retired");
    if (isClean && lastRetired !== undefined) checked = lastRetired;
    cleanCursor = isClean ? page.cursor : undefined;
    return found;
  };
}

function classifyGates({ ledger }: Deps, page: LedgerPage): Promise<UnfinishedOperationPage> {
  return classifyPage(page, async (key, value) => {
    const uid = uidOfGate(key);
    const gate = GateRow.safeParse(value).data;
    if (uid === undefined || gate === undefined) return "unreadable";
    if (gate.state !== "frozen") return "free";
    const reserved = await readReservation(ledger, uid).catch(ignoreCotalError);
    if (reserved === undefined) return "unreadable";
    return { ...principal(reserved.value.owner, reserved.value.actor), lifecycleUid: uid, ...gate.op };
  });
}

/** Finds retirements that may have crashed just before their last write: the gate is retired, but the head is not. */
async function retiringHeads({ ledgerPage }: Deps, from?: number): Promise<UnfinishedOperationPage> {
  return classifyPage(await ledgerPage("records", ledgerKey.allHeads, from), (key, value) => {
    const head = HeadRow.safeParse(value).data;
    if (head === undefined || ledgerKey.head(head) !== key) return "unreadable";
    if (head.state !== "retiring") return "free";
    return { ...principal(head.owner, head.actor), lifecycleUid: head.lifecycleUid, ...head.op };
  });
}

/** `free` means that the row has no unfinished operation. */
type Classification = UnfinishedOperation | "free" | "unreadable";

async function classifyPage(
  { rows, cursor }: LedgerPage,
  classify: (key: string, value: unknown) => Classification | Promise<Classification>,
): Promise<UnfinishedOperationPage> {
  const held: UnfinishedOperation[] = [];
  const unreadable: string[] = [];
  for (const { key, value } of rows) {
    const found = await classify(key, value);
    if (found === "unreadable") unreadable.push(key);
    else if (found !== "free") held.push(found);
  }
  return { held, unreadable, ...(cursor === undefined ? {} : { cursor }) };
}

function ignoreCotalError(error: unknown): undefined {
  if (!(error instanceof CotalError)) throw error;
  return undefined;
}

export type ResumeEvent =
  | { readonly kind: "resumed"; readonly gate: UnfinishedOperation }
  | { readonly kind: "waiting"; readonly gate: UnfinishedOperation; readonly why: string }
  | { readonly kind: "unreadable"; readonly key: string }
  | { readonly kind: "failed"; readonly cause: unknown };

/** Scans all gates, then all heads. Returns true if any work remains. */
export async function resumeRetirements(
  deps: AuthorityDeps,
  onEvent: (event: ResumeEvent) => void,
  stopping: AbortSignal,
): Promise<boolean> {
  let workRemains = false;
  for (const readPage of [listFrozenGates, retiringHeads]) {
    for await (const page of eachPage(({ cursor }) => readPage(deps, cursor))) {
      for (const key of page.unreadable) onEvent({ kind: "unreadable", key });
      // Only retirements are resumed here. Activations and takeovers resume when their callers retry.
      const retirements = page.held.filter((gate) => gate.opId === managedRetirementOpId(gate.lifecycleUid));
      if (stopping.aborted) return true;
      const finished = await Promise.all(retirements.map((gate) => tryResume(deps, gate, onEvent)));
      workRemains ||= finished.includes(false);
    }
  }
  return workRemains;
}

async function tryResume(
  deps: AuthorityDeps,
  gate: UnfinishedOperation,
  onEvent: (event: ResumeEvent) => void,
): Promise<boolean> {
  try {
    await finishActorRetirement(deps, gate, gate.lifecycleUid);
    onEvent({ kind: "resumed", gate });
    return true;
  } catch (error) {
    onEvent({ kind: "waiting", gate, why: toCotalError(error).message });
    return false;
  }
}

const RETRY_MS = 30_000;
const RETRIES_AT_ONCE = 64;

/** Resumes interrupted retirements, retrying until all are finished or it is stopped. */
export function startResumingRetirements(
  deps: AuthorityDeps,
  onEvent: (event: ResumeEvent) => void,
  retryMs = RETRY_MS,
): { readonly stop: () => Promise<void> } {
  const stopping = new AbortController();
  /** By lifecycle UID. */
  const waiting = new Map<string, UnfinishedOperation>();
  const onProgress = (event: ResumeEvent): void => {
    if (event.kind === "waiting") waiting.set(event.gate.lifecycleUid, event.gate);
    if (event.kind === "resumed") waiting.delete(event.gate.lifecycleUid);
    onEvent(event);
  };
  let hasScanned = false;
  // The scan reads a gate and a head for every finished run, so a retry does not repeat it.
  const attempt = async (): Promise<void> => {
    if (hasScanned)
      await mapConcurrent([...waiting.values()], RETRIES_AT_ONCE, (gate) => tryResume(deps, gate, onProgress));
    else await resumeRetirements(deps, onProgress, stopping.signal);
    hasScanned = true;
  };
  const ended = repeat({ delay: retryMs, signal: stopping.signal }, () =>
    attempt().then(
      () => waiting.size > 0 || "done",
      (cause: unknown) => onEvent({ kind: "failed", cause }),
    ),
  );
  return {
    stop: async () => {
      stopping.abort();
      await ended;
    },
  };
}
