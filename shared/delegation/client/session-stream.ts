/** Builds a session's grant, and connects either side to it. Managers and custom endpoints share this (§13.6). */
import { randomBytes } from "node:crypto";
import type { z } from "zod";
import type { ConnectOptions, Connection } from "../../core/broker/connection/connection.ts";
import { generateLifecycleUid } from "../../core/contract/principals.ts";
import type { SigningKey } from "../../core/keys/keys.ts";
import { endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { type EndReason, MAX_SESSION_SECONDS, type SessionGrant } from "../contract/sessions.ts";
import { delegatedLogin } from "./broker-address.ts";
import { FrameStream } from "./frame-stream.ts";

/** A session ends this long before its credentials do, so that the holder can be told why. */
const EXPIRY_MARGIN_MS = 10_000;

type GrantTerms = Pick<SessionGrant, "space" | "endpoint" | "instanceId" | "epoch" | "holder" | "window">;

/** Adds a new session id, its subjects and its lifetime. `now` is in epoch milliseconds. */
export function unsignedGrant<const T extends GrantTerms>(terms: T, now: number) {
  const { space, endpoint, epoch } = terms;
  const sessionId = generateLifecycleUid(randomBytes);
  const subject = (side: "in" | "out"): string => endpointSubjects(space).session(endpoint, sessionId, epoch, side);
  const iat = Math.floor(now / 1000);
  const subjects = { in: subject("in"), out: subject("out") };
  return { ...terms, v: 1, sessionId, subjects, iat, exp: iat + MAX_SESSION_SECONDS } as const;
}

export type SessionConnect = (login: Omit<ConnectOptions, "servers">) => Promise<Connection>;

type SessionSide<In> = {
  readonly side: "holder" | "serving";
  /** The lifecycle UID of this side's actor. */
  readonly uid: string;
  readonly key: SigningKey;
  readonly sentinel: string;
  readonly incoming: z.ZodType<In>;
};

/** Opens a connection that is good only for this side of this session. */
export async function joinSession<In, Out extends object>(
  connect: SessionConnect,
  { subjects, window }: SessionGrant,
  { side, uid, key, sentinel, incoming }: SessionSide<In>,
): Promise<FrameStream<In, Out>> {
  const connection = await connect({
    ...delegatedLogin(uid, key, sentinel),
    reconnect: { kind: "single", attempts: 3, denials: 3 },
  });
  const [sendOn, receiveOn] = side === "holder" ? [subjects.in, subjects.out] : [subjects.out, subjects.in];
  return new FrameStream({ connection, window, sendOn, receiveOn, incoming });
}

type Endable = Pick<FrameStream<unknown, object>, "end" | "signal" | "closed">;

export function endOnAbort(stream: Endable, signal: AbortSignal, reason: EndReason): void {
  if (signal.aborted) stream.end(reason);
  signal.addEventListener("abort", () => stream.end(reason), { signal: stream.signal });
}

export function endBeforeExpiry(stream: Endable, { exp }: SessionGrant): void {
  const expiry = setTimeout(() => stream.end("expired"), exp * 1000 - Date.now() - EXPIRY_MARGIN_MS);
  void stream.closed.then(() => clearTimeout(expiry));
}
