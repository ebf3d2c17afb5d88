/**
 * Performs the effects of one loaded run, and knows what each is waiting for.
 *
 * Invariants
 * 1. An effect waits only through a `Wake` (a time, or messages to watch for), so the same conditions can be stored
 *    when the run is unloaded from memory.
 * 2. An effect is stopped only after its own request in flight has ended, so that request cannot start it again.
 */
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { isInside } from "../../../shared/workflows/language/engine/journal.ts";
import { awaitsTurn } from "../../../shared/workflows/language/engine/replies.ts";
import type {
  AddedInputs,
  EffectKind,
  EffectOutcome,
  EffectRequest,
  Host,
  JournalEntry,
  StepNotes,
} from "../../../shared/workflows/language/types.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { RunRow, Wake } from "../../../shared/workflows/rows/runs.ts";
import { admitStep } from "./budget-gate.ts";
import { RunRevoked } from "../runs/admission.ts";
import { ask, conclave, despawn, monitor, spawn, turn } from "./agents.ts";
import { call } from "./call.ts";
import { checkpoint } from "./checkpoint.ts";
import { child } from "./children.ts";
import { type Effect, type EffectContext, type Progress, UNCONFIRMED, waiting } from "./effect.ts";
import { RETRY_BACKOFF, failedStep, ignoreRejection, isRejection, runErrorOf } from "../runs/failures.ts";
import { notify } from "./notices.ts";
import { participant } from "./participant.ts";
import { post } from "./post.ts";
import { agentRequest } from "./request.ts";
import { receive, signal } from "./signals.ts";
import { turnWait } from "./turn-wait.ts";
import { sleep } from "./sleep.ts";
import { wait } from "./wait/wait.ts";
import { ADDED_EFFECTS } from "./added-steps.ts";

type OwnEffectKind = Exclude<EffectKind, keyof AddedInputs>;

const EFFECTS: { readonly [K in OwnEffectKind]: Effect<K> } = {
  spawn,
  participant,
  turn,
  ask,
  checkpoint,
  sleep,
  wait,
  notify,
  monitor,
  conclave,
  call,
  post,
  request: agentRequest,
  despawn,
  child,
  signal,
  receive,
};

/** How long stopping an effect waits for its request in flight, so that a slow endpoint cannot block the stop. */
const SETTLE_MS = 2000;

const effectOf = (kind: EffectKind): Effect<EffectKind> =>
  ADDED_EFFECTS.get(kind) ?? (EFFECTS[kind as OwnEffectKind] as Effect<EffectKind>);
const effectFor = (request: EffectRequest): Effect<EffectKind> =>
  awaitsTurn(request) ? (turnWait as Effect<EffectKind>) : effectOf(request.kind);
const isEffectKind = (kind: string): kind is EffectKind => Object.hasOwn(EFFECTS, kind) || ADDED_EFFECTS.has(kind);

type OpenEffect = {
  readonly kind: EffectKind;
  inFlight?: Promise<Progress>;
  /** Once set, the effect makes no further attempt. */
  isCancelled?: boolean;
  wait?: { readonly wake: Wake; readonly since: number; readonly stop: () => void } | undefined;
  retry: RunRow["retry"];
};

export type Dispatcher = {
  readonly effects: Pick<Host, "admit" | "prepare" | "perform" | "cancel" | "windDown">;
  /** If all these effects are waiting, returns the condition that wakes any of them, and any fault being retried. */
  readonly idleState: (
    requests: readonly EffectRequest[] | undefined,
  ) => { readonly wake: Wake; readonly since: number; readonly retry: RunRow["retry"] } | undefined;
  /** Whether a `call` step has a request in flight. The driver gives it time to finish before releasing the run. */
  readonly isCalling: () => boolean;
  /** Stops watching. The effects themselves continue. */
  readonly close: () => Promise<void>;
};

export function createDispatcher(run: EffectContext): Dispatcher {
  const { watcher, now, telemetry } = run.host;
  const open = new Map<string, OpenEffect>();
  /** Also has an effect that ended just as its step was cancelled. */
  const performed = new WeakMap<EffectRequest, OpenEffect>();

  const untilOutcome = async (request: EffectRequest, advance: Advance): Promise<EffectOutcome> => {
    const effect: OpenEffect = { kind: request.kind, retry: request.resumed ? run.row.retry : undefined };
    open.set(request.requestId, effect);
    performed.set(request, effect);
    for (let attempt = request; ; attempt = { ...request, resumed: true }) {
      const inFlight = retryFaults(run, attempt, effect, advance);
      effect.inFlight = inFlight;
      const progress = await inFlight;
      if (progress.status !== "waiting") {
        if (effect.isCancelled !== true) open.delete(request.requestId);
        return progress;
      }
      // For a cancelled or unloaded effect this never resolves, which is safe because the engine no longer awaits it.
      await new Promise<void>((resolve) => {
        if (open.has(request.requestId) && effect.isCancelled !== true)
          effect.wait = { wake: progress, since: now(), stop: watcher.when(progress, resolve) };
      });
      effect.wait = undefined;
    }
  };
  const perform = async (request: EffectRequest): Promise<EffectOutcome> => {
    const outcome = await untilOutcome(request, advanceEffect);
    telemetry.stepEnded(outcome.status);
    return outcome;
  };
  const { budget } = run.row;
  const gate = budget && {
    admit: (request: EffectRequest) =>
      untilOutcome({ ...request, resumed: true }, () => admitStep(run, budget, request)),
  };
  const detach = async (requestId: string, isClosing = false): Promise<void> => {
    const effect = open.get(requestId);
    open.delete(requestId);
    effect?.wait?.stop();
    // A stopping host has already waited for its calls.
    if (isClosing && run.host.stopping.aborted && effect?.kind === "call") return;
    await waitAtMost(Promise.allSettled([effect?.inFlight]), SETTLE_MS);
  };
  const cancel: Host["cancel"] = async (request) => {
    await detach(request.requestId);
    const progress = await effectFor(request).peek?.(run, request).catch(ignoreRejection);
    if (progress !== undefined && progress.status !== "waiting") return progress;
    await effectFor(request).stop?.(run, request).catch(ignoreRejection);
    return undefined;
  };
  const windDown: NonNullable<Host["windDown"]> = {
    begin: async (request) => {
      const [effect, kind] = [performed.get(request), effectFor(request)];
      if (effect === undefined && !request.resumed) return cancel(request);
      if (effect !== undefined) effect.isCancelled = true;
      effect?.wait?.stop();
      if ((await kind.isReadOnly?.(run, request).catch(() => false)) === true) return cancel(request);
      const progress = await kind.peek?.(run, request).catch(ignoreRejection);
      if (progress === undefined || progress.status === "waiting") return "in-progress";
      open.delete(request.requestId);
      return progress;
    },
    finish: async (request, cancelledAt) => {
      const inFlight = performed.get(request)?.inFlight;
      const outcome = await untilOutcome(request, async () => {
        const last = await inFlight;
        if (last !== undefined && last.status !== "waiting") return last;
        return (await effectFor(request).windDown?.(run, request, cancelledAt).catch(ignoreRejection)) ?? UNCONFIRMED;
      });
      const { unconfirmed, failedCleanUps }: StepNotes = outcome.status === "refused" ? {} : outcome;
      return { ...(unconfirmed && { unconfirmed }), ...(failedCleanUps && { failedCleanUps }) };
    },
  };

  return {
    effects: { ...gate, prepare: (request) => effectFor(request).prepare?.(run, request), perform, cancel, windDown },
    idleState: (requests = []) => {
      // Loading the run again would interrupt an `ask` inside `once`, so the run stays in memory.
      if (requests.some(({ kind, key }) => kind === "ask" && isInside("once", key))) return undefined;
      const effects = requests.map(({ requestId }) => open.get(requestId));
      const waits = effects.flatMap((effect) => effect?.wait ?? []);
      if (waits.length === 0 || waits.length < requests.length) return undefined;
      const at = Math.min(...waits.map(({ wake }) => wake.at ?? Infinity));
      return {
        wake: { at: at === Infinity ? undefined : at, watches: waits.flatMap(({ wake }) => wake.watches ?? []) },
        since: Math.max(...waits.map(({ since }) => since)),
        retry: effects.find((effect) => effect?.retry !== undefined)?.retry,
      };
    },
    isCalling: () => [...open.values()].some((effect) => effect.kind === "call" && effect.wait === undefined),
    close: async () => {
      await Promise.all([...open.keys()].map((id) => detach(id, true)));
    },
  };
}

type Advance = (run: EffectContext, request: EffectRequest) => Promise<Progress>;

/** A rejected request fails the step. */
const advanceEffect: Advance = async (run, request) => {
  try {
    return await effectFor(request).advance(run, request);
  } catch (thrown) {
    const error = toCotalError(thrown);
    if (thrown instanceof RunRevoked || !isRejection(error)) throw thrown;
    return failedStep(error);
  }
};

/** After an error, such as an outage, the effect waits and tries again. */
async function retryFaults(
  run: EffectContext,
  request: EffectRequest,
  effect: OpenEffect,
  advance: Advance,
): Promise<Progress> {
  try {
    const progress = await advance(run, request);
    effect.retry = progress.status === "waiting" ? progress.retry : undefined;
    return progress;
  } catch (thrown) {
    if (thrown instanceof RunRevoked) throw thrown;
    const error = toCotalError(thrown);
    const failures = effect.retry?.failures ?? 0;
    effect.retry = { failures: failures + 1, error: runErrorOf(error) };
    run.host.telemetry.fault(`perform a ${request.kind} step`, error, run.row.runId);
    return waiting({ at: run.host.now() + backoffDelay(RETRY_BACKOFF, failures) });
  }
}

/** Stops a pending step from its journal entry alone. */
export async function stopStep(run: EffectContext, { kind, requestId, external, hold }: JournalEntry): Promise<void> {
  if (hold !== undefined) await checkpoint.stop?.(run, { requestId: hold, external }).catch(ignoreRejection);
  if (requestId === undefined || !isEffectKind(kind)) return;
  await effectOf(kind).stop?.(run, { requestId, external }).catch(ignoreRejection);
}
