/**
 * Opens a session with a custom endpoint, and turns either side's frames into JSON messages (§13.6).
 *
 * Invariant: reading ends without an error only if a side closed the session on purpose and no message was lost.
 */
import { setMaxListeners } from "node:events";
import { openConnection } from "../../core/broker/connection/connect.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { canonicalJson } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, badRequest, isErrorCode, malformedReply } from "../../core/contract/errors.ts";
import { newKey } from "../../core/keys/keys.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";
import type { CommandOptions } from "../../endpoints/client/endpoint-client.ts";
import type { EndpointSession } from "../../endpoints/contract/endpoint-session.ts";
import type { Session } from "../../sdk/session/types.ts";
import { DELEGATION_CLUSTER } from "../contract/commands.ts";
import {
  MAX_SESSION_MESSAGE_BYTES,
  MessageFrame,
  SessionOffer,
  fitsSessionMessage,
} from "../contract/endpoint-sessions.ts";
import type { SessionGrant } from "../contract/sessions.ts";
import { brokerOf } from "./broker-address.ts";
import type { FrameStream, StreamEnd } from "./frame-stream.ts";
import { type SessionConnect, endOnAbort, joinSession } from "./session-stream.ts";

export type MessageStream = FrameStream<MessageFrame, MessageFrame>;

const CLOSE_RETRY_MS = 300_000;

/**
 * Calls a command that was declared with `defineSession`, and joins the session that it offers. The session ends with
 * `session` at the latest. Needs a space with sign-in.
 * @see docs/services/sessions.md#try-it
 */
export async function openEndpointSession(
  session: Omit<Session, "files" | "request" | "requests" | "onRequest">,
  endpoint: string,
  command: string,
  args: object = {},
  options?: CommandOptions,
): Promise<EndpointSession> {
  const key = newKey("user");
  const { data } = await session.endpoints.call(endpoint, command, { ...args, userKey: key.publicKey }, options);
  const offer = SessionOffer.safeParse(data).data;
  if (offer === undefined) throw malformedReply(`${endpoint} ${command} did not answer with a session`);
  const { grant, sentinel } = offer;
  const side = { side: "holder", uid: session.me.uid, key, sentinel, incoming: MessageFrame } as const;
  const stream: MessageStream = await joinSession(connectBeside(session), grant, side);
  endOnAbort(stream, closingSignalOf(session), "process-exit");
  // After any other ending, the endpoint is still there to revoke the credentials. If this fails too, they expire.
  void stream.closed.then(async (reason) => {
    if (reason === "disconnected") await revokeSession(session, grant).catch(() => undefined);
  });
  return messagesOn(stream, grant);
}

/** Opens further connections to the broker that `session` uses. */
export const connectBeside =
  (session: Pick<Session, "me">): SessionConnect =>
  (login) =>
    openConnection({ ...brokerOf(session), ...login });

/** Resolves once the auth service has revoked both sides' credentials, and closed their connections. */
export async function revokeSession(
  session: Pick<Session, "call" | "closed">,
  { sessionId }: SessionGrant,
): Promise<void> {
  const close = () => callBuiltin(session.call, DELEGATION_CLUSTER, "session-close", { sessionId });
  await retryTransient(close, closingSignalOf(session), CLOSE_RETRY_MS);
}

const closingSignals = new WeakMap<Pick<Session, "closed">, AbortSignal>();

function closingSignalOf(session: Pick<Session, "closed">): AbortSignal {
  const known = closingSignals.get(session);
  if (known !== undefined) return known;
  const closing = new AbortController();
  // Each open session listens to it.
  setMaxListeners(0, closing.signal);
  void session.closed.then(() => closing.abort());
  closingSignals.set(session, closing.signal);
  return closing.signal;
}

export function messagesOn(stream: MessageStream, { sessionId }: SessionGrant): EndpointSession {
  return {
    id: sessionId,
    signal: stream.signal,
    send: async (message) => {
      // The copy keeps later changes to `message` out of a frame that has to wait.
      const data: unknown = JSON.parse(canonicalJson(message, "the message"));
      if (!fitsSessionMessage(data))
        throw badRequest(`a session's message can have at most ${MAX_SESSION_MESSAGE_BYTES} bytes`, "split it");
      await stream.sendWhenPossible({ k: "message", data });
      if (stream.signal.aborted) throw endError(await stream.closed);
    },
    close: async () => {
      stream.end("closed");
      await stream.closed;
    },
    async *[Symbol.asyncIterator]() {
      for await (const frame of stream.frames()) {
        if (frame.k === "message") yield frame.data;
        else throw new CotalError(isErrorCode(frame.code) ? frame.code : ErrorCode.Internal, frame.message);
      }
      const reason = await stream.closed;
      if (reason !== "closed") throw endError(reason);
    },
  };
}

function endError(reason: StreamEnd): CotalError {
  const options = { next: "open a new session" };
  if (reason === "closed") return new CotalError(ErrorCode.Cancelled, "the session was closed", options);
  if (reason === "expired") return new CotalError(ErrorCode.Expired, "the session has expired", options);
  const cause = reason === "disconnected" ? "a connection was lost or revoked" : "one of its sides stopped";
  return new CotalError(ErrorCode.Unavailable, `the session ended, because ${cause}`, options);
}
