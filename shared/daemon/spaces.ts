/**
 * Opens, monitors, renews and closes each space in its own supervised loop, so that a failing space does not affect the
 * others.
 */
import { pollInterval } from "../core/async/timings.ts";
import { pause } from "../core/async/wait.ts";
import type { ConnectionStatus } from "../core/broker/connection/connect.ts";
import { CotalError, ErrorCode, isUnreachable, toCotalError } from "../core/contract/errors.ts";
import type { Check, Health } from "./process/health.ts";
import type { Loop, LoopEnd, SupervisedLoop } from "./process/supervise.ts";
import type { Context } from "./process/lifecycle.ts";
import type { Fields, Log } from "./process/log.ts";
import { scanPause } from "./space-scan.ts";
import { renewalInterval } from "../core/keys/lifetimes.ts";
import { ADDED_SPACES } from "../identity/keys/added-spaces.ts";
import { setupCommand } from "../core/keys/deployment.ts";

/** In a list of spaces, matches every space, including those added later. */
export const EVERY_SPACE = "*";

const renewalDelays = () => ({ ms: renewalInterval(60_000), retryMs: renewalInterval(pollInterval(5_000)) });

const NO_SPACE_ADVICE = `create one with ${setupCommand()}, or check this daemon's key folder`;

export type ServedSpace = {
  /** Resolves with the cause when the space must be reopened. */
  readonly broken: Promise<unknown>;
  /** Periodic upkeep while the space is open, such as renewing credentials. */
  readonly renew: () => Promise<void>;
  readonly stopIntake: () => Promise<void>;
  readonly close: () => Promise<void>;
};

export type SpaceHooks = {
  readonly space: string;
  /** Aborted at shutdown and when the space is closed, to cancel whatever `open` is waiting for. */
  readonly signal: AbortSignal;
  /** Updates a connection's health check. */
  readonly onStatus: (connection: string, status: ConnectionStatus) => void;
  /** Reports what `open` is waiting for, and what the operator can do about it. */
  readonly waiting: (what: string, next: string) => void;
};

export type SuperviseSpacesOptions<Values> = {
  readonly context: Pick<Context<Values>, "supervise" | "health" | "log">;
  readonly spaces: readonly string[];
  /** Lists the current spaces, for `*` or `+`. Omitted if they cannot be discovered. */
  readonly discover?: () => readonly string[];
  /** Selects the discovered spaces that must not be served, or no longer. */
  readonly isClosed?: (space: string) => boolean;
  /** Called once such a space has been closed. */
  readonly onClosed?: (space: string) => unknown;
  /** The folder in which new spaces appear. Watching it lets `discover` run less often. */
  readonly folder?: string | undefined;
  readonly open: (hooks: SpaceHooks) => Promise<ServedSpace>;
  /** The delay after a successful renewal, and after a failed one. */
  readonly renewEvery?: { readonly ms: number; readonly retryMs: number };
};

export type Spaces = { readonly stopIntake: () => Promise<void> };

export function superviseSpaces<Values>(options: SuperviseSpacesOptions<Values>): Spaces {
  const { context, spaces, discover, isClosed = () => false, onClosed } = options;
  const open = new Map<string, ServedSpace>();
  /** A space stays here until its loop has ended, so that it is never opened twice. */
  const known = new Map<string, SupervisedLoop>();
  const closing = new Set<string>();
  const addSpace = (space: string): void => {
    if (known.has(space)) return;
    known.set(
      space,
      context.supervise(`space:${space}`, (loop) => runSpace(options, space, loop, open)),
    );
  };
  const closeSpace = async (space: string, loop: SupervisedLoop): Promise<void> => {
    closing.add(space);
    await loop.stop();
    known.delete(space);
    closing.delete(space);
    context.log.info("Closed the space", { space });
    await onClosed?.(space);
  };
  const named = spaces.filter((space) => space !== EVERY_SPACE && space !== ADDED_SPACES);
  for (const space of named) addSpace(space);
  if (named.length < spaces.length && discover !== undefined) {
    let hasScanned = false;
    let untilNextScan: ReturnType<typeof scanPause> | undefined;
    context.supervise("spaces", async (loop): Promise<LoopEnd> => {
      while (!loop.stopping.aborted) {
        untilNextScan ??= scanPause(options.folder, loop.stopping);
        for (const [space, spaceLoop] of known) {
          if (!named.includes(space) && !closing.has(space) && isClosed(space)) void closeSpace(space, spaceLoop);
        }
        for (const space of discover()) if (!isClosed(space)) addSpace(space);
        loop.ok(`${known.size} spaces`);
        if (known.size === 0 && !hasScanned) context.log.warn("No space has keys yet", { next: NO_SPACE_ADVICE });
        hasScanned = true;
        await untilNextScan();
      }
      return { kind: "done" };
    });
  }
  return {
    stopIntake: async () => {
      await Promise.all([...open.values()].map((space) => space.stopIntake()));
    },
  };
}

async function runSpace<Values>(
  { context, open: openSpace, renewEvery = renewalDelays() }: SuperviseSpacesOptions<Values>,
  space: string,
  loop: Loop,
  open: Map<string, ServedSpace>,
): Promise<LoopEnd> {
  const { health, log } = context;
  const connections = watchConnections(space, health, log);
  try {
    const served = await openSpace({
      space,
      signal: loop.stopping,
      onStatus: connections.onStatus,
      waiting: (what, next) => {
        loop.failing(what, next);
        log.info("Waiting to open the space", { space, what, next });
      },
    });
    open.set(space, served);
    try {
      loop.ok();
      return await renewUntilClosed(served, loop, renewEvery, log.child({ space }));
    } finally {
      open.delete(space);
      try {
        await served.stopIntake();
      } finally {
        await served.close();
      }
    }
  } catch (thrown) {
    return { kind: "retry", cause: explainAuthFailure(thrown) };
  } finally {
    // Also after a failed `open`, since the next attempt registers the same checks.
    connections.end();
  }
}

/** A daemon's logins rely on its key folder, so a rejected one suggests that the folder is for another broker. */
function explainAuthFailure(cause: unknown): unknown {
  if (!(cause instanceof CotalError) || cause.code !== ErrorCode.Unauthenticated) return cause;
  return new CotalError(cause.code, cause.message, {
    next:
      "this daemon's keys do not match the broker's accounts: check its key folder and the broker's address, " +
      `or resend the accounts with ${setupCommand()}`,
    cause,
  });
}

async function renewUntilClosed(
  served: ServedSpace,
  loop: Loop,
  { ms, retryMs }: ReturnType<typeof renewalDelays>,
  log: Log,
): Promise<LoopEnd> {
  const broken = served.broken.then((cause): LoopEnd => ({
    kind: "retry",
    cause: explainAuthFailure(cause) ?? new Error("a connection closed"),
  }));
  // Run the first renewal early, because it includes checks that `open` does not make.
  let waitMs = retryMs;
  let lastSignature: string | undefined;
  for (;;) {
    const end = await Promise.race([broken, pause(waitMs, loop.stopping)]);
    if (end !== undefined) return end;
    if (loop.stopping.aborted) return { kind: "done" };
    const cause = await renew(served, loop);
    waitMs = cause === undefined ? ms : retryMs;
    // Log a repeated failure once, ignoring numbers that change between attempts.
    const signature = cause?.message.replaceAll(/\d+/g, "");
    if (cause !== undefined && signature !== lastSignature) log.warn("Renewal failed; retrying", { err: cause });
    lastSignature = signature;
  }
}

/** Returns the error instead of closing the space: half of a credential's lifetime remains for retries. */
async function renew(served: ServedSpace, loop: Loop): Promise<CotalError | undefined> {
  try {
    await served.renew();
    loop.ok();
    return undefined;
  } catch (thrown) {
    const error = toCotalError(thrown);
    const { message, next } = error;
    // The advice for an unreachable service is meant for clients, so it is replaced.
    const advice = next === undefined || isUnreachable(error) ? "read the logs of this process and the broker" : next;
    loop.failing(`a renewal failed: ${message}`, `this is retried automatically; if it persists, ${advice}`);
    return error;
  }
}

type Connections = {
  readonly onStatus: (connection: string, status: ConnectionStatus) => void;
  /** Removes every connection's health check. */
  readonly end: () => void;
};

/** Maintains a health check for each connection and logs status changes. A run of retries is logged once. */
function watchConnections(space: string, health: Health, log: Log): Connections {
  const checks = new Map<string, Check>();
  const waiting = new Set<string>();
  const expired = new Set<string>();
  const removeCheck = (name: string): void => {
    checks.get(name)?.remove();
    checks.delete(name);
  };
  return {
    onStatus: (connection, status) => {
      const name = `connection:${space}.${connection}`;
      // A deliberate close is not a failure.
      if (status.type === "closed" && status.error === undefined) removeCheck(name);
      else {
        const check = checks.get(name) ?? health.check(name);
        checks.set(name, check);
        updateCheck(check, status);
      }
      if (status.type === "down" && status.expired === true) expired.add(name);
      if (status.type === "retrying") {
        // The first attempt after a credential expires is routine.
        if (expired.delete(name)) return;
        if (!waiting.has(name)) log.warn("Waiting for the broker", { space, connection, err: status.error });
        waiting.add(name);
        return;
      }
      if (status.type === "up") waiting.delete(name);
      logStatus(log, { space, connection }, status);
    },
    end: () => {
      for (const name of checks.keys()) removeCheck(name);
    },
  };
}

function logStatus(log: Log, fields: Fields, status: ConnectionStatus): void {
  switch (status.type) {
    case "refused":
      return log.warn("The broker rejected an operation", { ...fields, err: status.error });
    case "unrenewed":
      return log.warn("Cannot move the connection to its renewed credential; retrying", {
        ...fields,
        err: status.error,
      });
    case "slow":
      return;
    default:
      log.info("connection", { ...fields, status: status.type });
  }
}

const RECONNECT_ADVICE = "check the broker; the daemon reconnects automatically";

function updateCheck(check: Check, status: ConnectionStatus): void {
  switch (status.type) {
    case "up":
      check.ok();
      break;
    case "down":
      check.fail("the broker is unreachable", RECONNECT_ADVICE);
      break;
    case "retrying":
      check.fail(status.error?.message ?? "the broker is unreachable", status.error?.next ?? RECONNECT_ADVICE);
      break;
    case "closed":
      check.fail(status.error?.message ?? "closed", status.error?.next ?? "the daemon reconnects after a delay");
      break;
    default:
  }
}
