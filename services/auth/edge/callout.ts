/**
 * Serves the NATS auth callout on a space's auth account (§10). Instances share the load through a queue group.
 *
 * Invariants
 * 1. Every valid request gets a JWT or a signed denial with a reason. An unreadable request has no recipient to respond
 *    to, so it is only counted.
 * 2. Responses are signed and encrypted with this space's keys, for the requesting server and user key.
 * 3. The ledger is checked again between signing and sending, so a concurrent revocation is not missed.
 * 4. Requests beyond `maxInFlight`, and those that have waited too long in the `LoginQueue`, are denied without reading
 *    the ledger.
 * 5. Events contain no bearer, JWT or client-supplied text.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { pinSocket } from "../../../shared/core/broker/connection/nats-adapter/pinned-socket.ts";
import { sys } from "../../../shared/core/contract/broker-subjects.ts";
import { CALLOUT_QUEUE } from "../../../shared/identity/permissions.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import {
  type CalloutRequest,
  type RequestFault,
  type Responder,
  allowResponse,
  denyResponse,
  readCalloutRequest,
} from "./callout-messages.ts";
import { type AdmissionOptions, type Verdict, decideAdmission } from "./admission.ts";
import { type Denial, type DenialReason, denialLine, denials } from "./denials.ts";
import { LoginQueue, type LoginSlot } from "./login-queue.ts";
import { setupCommand } from "../../../shared/core/keys/deployment.ts";

export type CalloutOptions = AdmissionOptions & {
  /** Must be connected as one of the auth account's callout users. */
  readonly nc: NatsConnection;
  /** The auth account, and its keys for decrypting requests and signing responses. */
  readonly by: Responder;
  /**
   * Decides on a client that logs in by key, as an environment or as an unattended service. `undefined` leaves it to the
   * bearer check. `answerMs` is the time that is left after the wait in the login queue.
   */
  readonly admitInstance?: (request: CalloutRequest, answerMs: number) => Promise<Verdict> | undefined;
  readonly maxInFlight: number;
  readonly onEvent: (event: CalloutEvent) => void;
};

/** The outcome of one request. `reason` and `fault` have fixed sets of values, so they are safe as metric labels. */
export type CalloutEvent =
  | { readonly kind: "allowed"; readonly principal?: string; readonly milliseconds: number }
  | {
      readonly kind: "denied";
      readonly reason: DenialReason;
      /** The text of the signed denial. */
      readonly line: string;
      readonly principal?: string;
      readonly milliseconds: number;
      readonly cause: unknown;
    }
  | { readonly kind: "unreadable"; readonly fault: RequestFault }
  /** No response was sent: the connection closed or the response could not be built. */
  | { readonly kind: "unanswered"; readonly cause: unknown };

export type ServedCallout = {
  /** Resolves when the subscription closes, with the error if it failed. */
  readonly ended: Promise<unknown>;
  /** Stops accepting requests and finishes those in flight. */
  readonly stop: () => Promise<void>;
};

/** Response deadline, just below the broker's default auth timeout of 2 s. */
export const DEFAULT_ANSWER_MS = 1_500;
/** Longer than any broker may wait for a login, and shorter than the permission to reply. */
const MAX_REPLY_MS = 8000;
export const DEFAULT_MAX_IN_FLIGHT = 512;

/** Starts the callout. Resolves once the broker has accepted the subscription. */
export async function serveCallout(options: CalloutOptions): Promise<ServedCallout> {
  const inFlight = new Set<Promise<void>>();
  const queue = new LoginQueue({ capacity: options.maxInFlight, answerMs: options.answerMs });
  const subscription = options.nc.subscribe(sys.userAuth, {
    queue: CALLOUT_QUEUE,
    callback: (error, message) => {
      if (error !== null) return;
      const pending = handleRequest(message, options, queue).catch((cause: unknown) => {
        options.onEvent({ kind: "unanswered", cause });
      });
      inFlight.add(pending);
      void pending.finally(() => inFlight.delete(pending));
    },
  });
  await options.nc.flush();
  if (subscription.isClosed()) {
    throw new CotalError(ErrorCode.PermissionDenied, "the broker rejected the callout subscription", {
      next: `the auth account must list this user; run ${setupCommand()} again`,
    });
  }
  return {
    ended: subscription.closed.then((cause) => (cause instanceof Error ? cause : undefined)),
    stop: async () => {
      if (!subscription.isClosed()) await subscription.drain();
      await Promise.all(inFlight);
    },
  };
}

async function handleRequest(message: Msg, options: CalloutOptions, queue: LoginQueue): Promise<void> {
  const arrival = { startedAt: performance.now(), onSameSocket: pinSocket(options.nc) };
  const slot = await queue.enter();
  try {
    await answer(message, options, arrival, slot);
  } finally {
    slot?.leave();
  }
}

type Arrival = { readonly startedAt: number; readonly onSameSocket: ReturnType<typeof pinSocket> };

/** Without a slot, the answer is that the service is busy. */
async function answer(
  message: Msg,
  options: CalloutOptions,
  { startedAt, onSameSocket }: Arrival,
  slot: LoginSlot | undefined,
): Promise<void> {
  const { by: responder, now } = options;
  const sender = message.headers?.get(Header.ServerXkey);
  const read = readCalloutRequest(message.data, sender, { ...responder, nowSeconds: Math.floor(now() / 1000) });
  if (!read.ok) {
    options.onEvent({ kind: "unreadable", fault: read.fault });
    return;
  }
  const verdict: Verdict =
    slot === undefined ? { kind: "deny", denial: denials.busy } : await decide(read.request, options, slot);
  const { bytes, denied } = await buildResponse(read.request, verdict, options);
  const milliseconds = performance.now() - startedAt;
  // The broker permits a reply only for a while, and only on the socket that received the request.
  const wasSent = milliseconds <= MAX_REPLY_MS && onSameSocket(() => message.respond(bytes));
  if (!wasSent) {
    throw new CotalError(ErrorCode.DeadlineExceeded, "the broker is no longer waiting for this login's result");
  }
  const who = verdict.principal === undefined ? {} : { principal: dotForm(verdict.principal) };
  if (denied === undefined) options.onEvent({ kind: "allowed", milliseconds, ...who });
  else {
    const { denial, cause } = denied;
    const line = denialLine(denial);
    options.onEvent({ kind: "denied", reason: denial.reason, line, cause, milliseconds, ...who });
  }
}

function decide(request: CalloutRequest, options: CalloutOptions, { waitedMs }: LoginSlot): Promise<Verdict> {
  const answerMs = options.answerMs - waitedMs;
  return options.admitInstance?.(request, answerMs) ?? decideAdmission(request, { ...options, answerMs });
}

type SignedResponse = {
  readonly bytes: Uint8Array;
  readonly denied?: { readonly denial: Denial; readonly cause?: unknown };
};

/** Signs the response, replacing an approval with a denial if the ledger has changed since the check. */
async function buildResponse(
  request: CalloutRequest,
  verdict: Verdict,
  options: CalloutOptions,
): Promise<SignedResponse> {
  const { by: responder } = options;
  const seconds = Math.floor(options.now() / 1000);
  const deny = (denial: Denial, cause?: unknown): SignedResponse => ({
    bytes: denyResponse(request, responder, denialLine(denial), seconds),
    denied: { denial, cause },
  });
  if (verdict.kind === "deny") return deny(verdict.denial, verdict.cause);
  const bytes = allowResponse(request, responder, verdict.userJwt, seconds);
  try {
    const rechecked = await verdict.recheck();
    return rechecked.ok ? { bytes } : deny(denials.moved(rechecked.code, rechecked.reason));
  } catch (cause) {
    return deny(denials.internal, cause);
  }
}
