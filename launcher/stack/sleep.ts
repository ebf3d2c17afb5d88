/**
 * Decides which local spaces the daemons serve. The launcher's own space opens first, and the others once it is ready.
 * A space that has not been used for a while and has no open work sleeps: the daemons close it until it is used again.
 * While all spaces sleep, the daemons do not run.
 *
 * Invariants
 * 1. A space sleeps only after an examination has found no open work. The file `asleep` records that result, and is
 *    removed before the daemons open the space again. A space without the file is examined or opened at each start.
 * 2. A client records its use and then reads the launcher's record. The launcher lists the space as sleeping in that
 *    record and then reads the time of its last use. So either the client waits, or the space is not closed.
 * 3. A space is listed as opening until every daemon serves it, or until the time limit.
 * 4. The launcher listens for the clients of a space only while it lists the space, and just before it closes one.
 */
import { existsSync, rmSync, watch, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { repeat } from "../../shared/core/async/retry.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { markClosed, unmarkClosed } from "../../shared/identity/keys/closed-spaces.ts";
import { isUnused, lastUsedAt, recordUse } from "../../shared/local/space-use.ts";
import { knownSpaces, launcherPaths } from "../../shared/local/state-folder.ts";
import type { Report } from "./events.ts";
import { maySleep } from "./open-work.ts";
import type { OtherSpaces } from "../../shared/local/stack-record.ts";

/** What the launcher does to a space. Tests replace these. */
export type SpaceActions = {
  /** Returns those of the spaces that have no open work and no clients. A space that cannot be examined is left out. */
  readonly findIdle: (spaces: readonly string[]) => Promise<string[]>;
  /** Updates the accounts and credentials, which may have expired or be from an earlier version. Never rejects. */
  readonly update: (spaces: readonly string[]) => Promise<void>;
  /** These two resolve once no daemon, or every daemon, serves the space, or after a time limit. */
  readonly untilClosed: (space: string) => Promise<void>;
  readonly untilServed: (space: string) => Promise<void>;
  /** Lets a request with the operator's credential wake the space. Never rejects. */
  readonly holdRequests: (space: string) => Promise<void>;
  /** Lets a request to the token exchange of a closed space wake it. */
  readonly listenForClients: (space: string) => Promise<void>;
  /** Ends the last two, for a space that is awake or has been removed. */
  readonly stopListening: (space: string) => void;
  readonly publish: (spaces: OtherSpaces) => void;
  readonly needDaemons: (areNeeded: boolean) => void;
};

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

/** `waiting` is closed until its turn at start-up. A space without a phase is awake. */
type Phase = "waiting" | "sleeping" | "opening";

/** An examination after which the space stayed awake. `usedAt` was the time of its last use. */
type Examination = { readonly at: number; readonly usedAt: number | undefined; readonly hasWork: boolean };

const EXAMINE_AGAIN_MS = 3_600_000;
const POLL_MS = pollInterval(10_000);

/**
 * Closes every space except `own`. Call it before the daemons look for spaces, and call the function that it returns
 * once `own` is ready.
 */
export function holdOtherSpaces(
  { state, report, signal }: Options,
  own: string,
  actions: SpaceActions,
): () => Promise<void> {
  const { asleep: asleepFile, run: runFolder, used: usedFile } = launcherPaths(state);
  const phases = new Map<string, Phase>();
  const examinations = new Map<string, Examination>();
  const inPhase = (...wanted: Phase[]): string[] =>
    [...phases].flatMap(([space, phase]) => (wanted.includes(phase) ? space : []));
  /** A space that has just been created has no phase, and so starts the daemons too. */
  const updateDaemons = (): void =>
    actions.needDaemons(phases.size === 0 || knownSpaces(state).some((space) => phases.get(space) !== "sleeping"));
  const publish = (): void => {
    actions.publish({ sleeping: inPhase("sleeping"), opening: inPhase("waiting", "opening") });
    updateDaemons();
  };
  const warn = (thrown: unknown): void => {
    const message = `cannot open or close a space: ${toCotalError(thrown).message}`;
    if (!signal.aborted) report({ kind: "warning", message, next: "run cotal doctor" });
  };

  /** With `updatesFirst`, the daemons never see expired credentials, and so need not retry. */
  const open = async (spaces: readonly string[], updatesFirst: boolean): Promise<void> => {
    if (spaces.length === 0) return;
    for (const space of spaces) rmSync(asleepFile(space), { force: true });
    for (const space of spaces) phases.set(space, "opening");
    publish();
    const openOne = async (space: string, updated: Promise<void>): Promise<void> => {
      try {
        if (updatesFirst) await Promise.all([updated, actions.untilClosed(space)]);
        // The space may have been removed meanwhile.
        if (signal.aborted || !knownSpaces(state).includes(space)) return;
        unmarkClosed(state, space);
        await actions.untilServed(space);
      } finally {
        phases.delete(space);
        publish();
        actions.stopListening(space);
      }
    };
    const existing = new Set(knownSpaces(state));
    const updated = actions.update(spaces.filter((space) => existing.has(space)));
    await Promise.all(spaces.map((space) => openOne(space, updated)));
  };

  const putToSleep = (space: string): void => {
    phases.set(space, "sleeping");
    publish();
    if (isUnused(state, space)) {
      markClosed(state, space);
      writeFileSync(asleepFile(space), "", { mode: 0o600 });
      actions
        .untilClosed(space)
        .then(() => (phases.has(space) ? actions.listenForClients(space) : undefined))
        .catch(warn);
    } else open([space], true).catch(warn);
  };

  const canClose = (space: string): boolean =>
    [undefined, "waiting"].includes(phases.get(space)) && isUnused(state, space);

  /** A use of the space makes its last examination irrelevant. */
  const lastExamination = (space: string): Examination | undefined =>
    examinations.get(space)?.usedAt === lastUsedAt(state, space) ? examinations.get(space) : undefined;

  const examineUnusedSpaces = async (): Promise<void> => {
    const isDue = (space: string): boolean => Date.now() - (lastExamination(space)?.at ?? 0) >= EXAMINE_AGAIN_MS;
    const due = knownSpaces(state).filter((space) => canClose(space) && isDue(space));
    const candidates = due.filter((space) => maySleep(state, space));
    const idle = candidates.length === 0 ? [] : await actions.findIdle(candidates);
    const ready: string[] = [];
    for (const space of due) {
      const hasWork = !idle.includes(space);
      // Work that has only just ended gets another period, in which its notification is sent.
      const staysAwake = hasWork || lastExamination(space)?.hasWork === true;
      if (staysAwake) examinations.set(space, { at: Date.now(), usedAt: lastUsedAt(state, space), hasWork });
      else ready.push(space);
    }
    // Otherwise nobody would receive a request that is sent while the daemons close the space.
    await Promise.all(ready.map(actions.holdRequests));
    for (const space of ready) {
      if (!signal.aborted && canClose(space)) putToSleep(space);
      else if (!phases.has(space)) actions.stopListening(space);
    }
  };

  const wakeUsedSpaces = (): void => {
    // A removed space is not opened, but only leaves the list.
    const existing = knownSpaces(state);
    const used = inPhase("sleeping", "waiting").filter((space) => !isUnused(state, space) || !existing.includes(space));
    open(used, true).catch(warn);
    updateDaemons();
  };

  const watchUses = (): void => {
    const onChange = (_: unknown, file: string | null): void => {
      if (file?.startsWith(basename(usedFile(""))) === true) wakeUsedSpaces();
    };
    try {
      watch(runFolder, { signal, persistent: false }, onChange).on("error", () => undefined);
    } catch {
      // The poll below wakes spaces too, only later.
    }
    void repeat({ delay: POLL_MS, signal, onError: warn }, wakeUsedSpaces);
  };

  recordUse(state, own);
  rmSync(asleepFile(own), { force: true });
  unmarkClosed(state, own);
  for (const space of knownSpaces(state).filter((name) => name !== own)) {
    // A space without a recorded use, such as a restored one, counts as unused from now.
    if (lastUsedAt(state, space) === undefined) recordUse(state, space);
    const sleeps = existsSync(asleepFile(space)) && isUnused(state, space) && maySleep(state, space);
    if (!sleeps) rmSync(asleepFile(space), { force: true });
    markClosed(state, space);
    phases.set(space, sleeps ? "sleeping" : "waiting");
    void actions.holdRequests(space);
    actions.listenForClients(space).catch(warn);
  }
  publish();

  return async () => {
    const recent = inPhase("waiting").filter((space) => !isUnused(state, space));
    open(recent, false).catch(warn);
    watchUses();
    await repeat({ delay: POLL_MS, signal, onError: warn }, () =>
      examineUnusedSpaces().finally(() => void open(inPhase("waiting"), true).catch(warn)),
    );
  };
}
