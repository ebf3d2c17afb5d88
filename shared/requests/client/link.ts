/** How a session exchanges commands and updates about requests, whether it has sent or received them. */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../core/contract/errors.ts";
import { encodeJson, parseJson } from "../../core/contract/json.ts";
import { type Principal, parseDotForm } from "../../core/contract/principals.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import type { DeliveryCommand } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { RESTART_MS } from "../../endpoints/client/restart-wait.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { type RequestArgs, RequestReport, RequestUpdate } from "../contract/requests.ts";

/** `from` is the update's sender as `owner.actor`, which the broker has checked. */
export type UpdateListener = (update: RequestUpdate, from: string) => void;

export type RequestLink = {
  /** Aborted when the session ends. */
  readonly closing: AbortSignal;
  /** Whether the session publishes its presence. */
  readonly isPresent: () => boolean;
  /** Repeats the command while the delivery service is unavailable. By default it gives up after a restart's time. */
  readonly command: (args: RequestArgs, patience?: Patience) => Promise<RequestReport>;
  readonly commandOnce: (args: RequestArgs) => Promise<RequestReport>;
  readonly send: (to: string, update: RequestUpdate) => void;
  /** Returns the function that stops listening. */
  readonly listen: (id: string, listener: UpdateListener) => () => void;
  /** Prompts the listeners of these requests, or of all, to read the state. */
  readonly recheck: (ids?: Iterable<string>) => void;
};

type Patience = { readonly signal: AbortSignal; readonly limitMs: number };

type LinkOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly me: Principal;
  readonly call: Call;
  readonly isUp: () => boolean;
  readonly isPresent: () => boolean;
  readonly closing: AbortSignal;
};

/** Stays below the delivery service's limit for one caller. */
const MAX_CALLS = 16;

export async function callRequestCommand(call: Call, args: RequestArgs): Promise<RequestReport> {
  const { data } = await call(EndpointName.Delivery, "request" satisfies DeliveryCommand, args);
  return RequestReport.parse(data);
}

/** If it gives up, the last attempt's `not-executed` does not hold for an earlier attempt whose reply was lost. */
async function repeatCommand(attempt: () => Promise<RequestReport>, patience: Patience): Promise<RequestReport> {
  let mayHaveRun = false;
  const noteOutcome = (thrown: unknown): never => {
    mayHaveRun ||= toCotalError(thrown).outcome !== Outcome.NotExecuted;
    throw thrown;
  };
  try {
    return await retryTransient(() => attempt().catch(noteOutcome), patience.signal, patience.limitMs);
  } catch (thrown) {
    const { code, message, next, details, outcome } = toCotalError(thrown);
    // Only a refusal by the service itself shows that it has no such request.
    const isRefusal =
      code === ErrorCode.FailedPrecondition || code === ErrorCode.BadRequest || code === ErrorCode.NotFound;
    if (!mayHaveRun || isRefusal || outcome !== Outcome.NotExecuted) throw thrown;
    throw new CotalError(code, message, { outcome: Outcome.Unknown, ...(next && { next }), details, cause: thrown });
  }
}

export function createRequestLink({ nc, space, me, call, isUp, isPresent, closing }: LinkOptions): RequestLink {
  const subjects = spaceSubjects(space);
  const filter = subjects.requestUpdatesTo(me);
  const prefix = filter.slice(0, -1);
  const listeners = new Map<string, Set<UpdateListener>>();
  const limit = pLimit(MAX_CALLS);
  let isSubscribed = false;

  const dispatch: UpdateListener = (update, from) => {
    for (const listener of listeners.get(update.id) ?? []) listener(update, from);
  };
  const receive = (error: Error | null, message: Msg): void => {
    if (error !== null || listeners.size === 0 || !message.subject.startsWith(prefix)) return;
    const update = RequestUpdate.safeParse(parseJson(message.data)).data;
    if (update !== undefined) dispatch(update, message.subject.slice(prefix.length));
  };
  const isUsable = (): boolean => !nc.isClosed() && !nc.isDraining();

  return {
    closing,
    isPresent,
    command: (args, patience = { signal: closing, limitMs: RESTART_MS }) =>
      repeatCommand(() => limit(callRequestCommand, call, args), patience),
    commandOnce: (args) => limit(callRequestCommand, call, args),
    send: (to, update) => {
      const recipient = parseDotForm(to);
      if (recipient === undefined || !isUp() || !isUsable()) return;
      nc.publish(subjects.requestUpdate(recipient, me), encodeJson(update));
    },
    listen: (id, listener) => {
      // The subscription stays, because removing one with a wildcard is expensive for the broker.
      if (!isSubscribed && isUsable()) nc.subscribe(filter, { callback: receive });
      isSubscribed = true;
      const ofRequest = listeners.get(id) ?? new Set();
      listeners.set(id, ofRequest.add(listener));
      return () => {
        if (ofRequest.delete(listener) && ofRequest.size === 0) listeners.delete(id);
      };
    },
    recheck: (ids = listeners.keys()) => {
      for (const id of ids) dispatch({ kind: "changed", id }, "");
    },
  };
}
