/**
 * Takes the place of the daemons for programs that use the operator's credentials file. Such a program connects straight
 * to the broker, so the first sign of it is a request. That request wakes the space, and is sent again once the space is
 * awake.
 *
 * Invariants
 * 1. The launcher subscribes in the daemons' queue groups, so a request reaches either it or a daemon, and never both.
 * 2. It stops receiving before it sends a request again, and sends it only once. If that fails, or the launcher dies,
 *    the request times out, as it would if a daemon had died with it.
 */
import type { Msg } from "@nats-io/transport-node";
import { z } from "zod";
import { backoffDelay } from "../../shared/core/async/backoff.ts";
import { batchCalls } from "../../shared/core/async/batch-calls.ts";
import { repeat } from "../../shared/core/async/retry.ts";
import { unlessAborted } from "../../shared/core/async/wait.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { TrustCommand } from "../processes/trust-program.ts";
import { recordUse } from "../../shared/local/space-use.ts";
import { knownSpaces } from "../../shared/local/state-folder.ts";
import { type BackgroundOptions, forEachSpace } from "./renewal.ts";

export type RequestHolders = {
  /** Resolves after the first attempt to subscribe. A failure is a warning, and the attempt is repeated. */
  readonly hold: (space: string) => Promise<void>;
  /** Call it when the daemons serve the space, or the space has been removed. */
  readonly release: (space: string) => void;
};

type Holder = { readonly attempted: Promise<void>; readonly release: () => void };
type JwtRequest = { readonly space: string; readonly user: string };

const JwtReply = z.looseObject({ jwt: z.string() });
const RECONNECT = { baseMs: 500, capMs: 600_000 };

const cannotHold = (space: string): string => `programs with the operator's credential cannot wake space ${space}`;

export function requestHolders(options: BackgroundOptions, server: string): RequestHolders {
  const { state, report, signal } = options;
  const holders = new Map<string, Holder>();
  const exists = (space: string): boolean => knownSpaces(state).includes(space);
  const warn = (space: string, what: string, thrown: unknown): void => {
    const message = `${what}: ${toCotalError(thrown).message}`;
    if (!signal.aborted && exists(space)) report({ kind: "warning", message, next: "run cotal doctor" });
  };

  /** Spaces that start together share one trust program. Returns undefined after a warning. */
  const requestJwt = batchCalls(async (requests: JwtRequest[]): Promise<(string | undefined)[]> => {
    const users = new Map(requests.map(({ space, user }) => [space, user]));
    const jwts = new Map<string, string>();
    await forEachSpace(options, [...users.keys()].filter(exists), {
      run: async (trust, space) => {
        const user = users.get(space) ?? "";
        jwts.set(user, JwtReply.parse(await trust.run(TrustCommand.Holder, { state, space, user })).jwt);
      },
      failure: cannotHold,
    });
    return requests.map(({ user }) => jwts.get(user));
  });

  const holdUntil = async (space: string, released: AbortSignal, onAttempt: () => void): Promise<void> => {
    // A launcher with one space never needs the NATS client.
    const { newHolderKey, receiveRequests, sendAgain } = await import("./request-holder.ts");
    const target = { state, space, server };
    const held: Msg[] = [];
    const onRequest = (request: Msg): void => {
      held.push(request);
      try {
        recordUse(state, space);
      } catch (thrown) {
        warn(space, cannotHold(space), thrown);
      }
    };
    let failures = 0;
    const onError = (thrown: unknown): void => warn(space, cannotHold(space), thrown);
    // The connection ends when its JWT expires, the space's keys are rotated or the broker restarts.
    await repeat({ delay: () => backoffDelay(RECONNECT, failures), signal: released, onError }, async () => {
      failures += 1;
      try {
        const { publicKey: user, sign } = newHolderKey();
        const jwt = await requestJwt({ space, user });
        if (jwt === undefined || released.aborted) return;
        const connection = await receiveRequests(target, { jwt, sign }, onRequest);
        failures = 0;
        onAttempt();
        await unlessAborted(connection.closed, released);
        await connection.drain();
      } finally {
        onAttempt();
      }
    });
    if (held.length > 0 && !signal.aborted && exists(space)) await sendAgain(target, held);
  };

  const startHolder = (space: string): Holder => {
    const released = new AbortController();
    const attempted = Promise.withResolvers<void>();
    holdUntil(space, AbortSignal.any([signal, released.signal]), attempted.resolve)
      .catch((thrown: unknown) => warn(space, `cannot pass on the requests that woke space ${space}`, thrown))
      .finally(attempted.resolve);
    return { attempted: attempted.promise, release: () => released.abort() };
  };

  return {
    hold: async (space) => {
      // No other space sleeps.
      if (storedAuthMode(state, space) !== "user") return;
      const holder = holders.get(space) ?? startHolder(space);
      holders.set(space, holder);
      await holder.attempted;
    },
    release: (space) => {
      holders.get(space)?.release();
      holders.delete(space);
    },
  };
}
