/**
 * Serves the sessions of a custom endpoint (§13.6). The auth service signs and redeems each grant for the host, and both
 * sides then join it as those of `cotal attach` do.
 *
 * Invariant: once the auth service has opened a session, the host asks it to close that session however it ends.
 */
import { setMaxListeners } from "node:events";
import { z } from "zod";
import { waitSettled } from "../../core/async/wait.ts";
import { type CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { USER_NKEY } from "../../core/contract/grammar.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { newKey } from "../../core/keys/keys.ts";
import {
  type MessageStream,
  connectBeside,
  messagesOn,
  revokeSession,
} from "../../delegation/client/endpoint-session.ts";
import { endBeforeExpiry, endOnAbort, joinSession } from "../../delegation/client/session-stream.ts";
import { DELEGATION_CLUSTER } from "../../delegation/contract/commands.ts";
import { MessageFrame, SessionOffer } from "../../delegation/contract/endpoint-sessions.ts";
import type { SessionGrant } from "../../delegation/contract/sessions.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";
import type { CallingInstance } from "../../endpoints/contract/records.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import type { CommandDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { contractInvalid } from "../../endpoints/contract/schema/limits.ts";
import type { CallerErrorOf } from "../../endpoints/server/exceptions.ts";
import type { CallContext, Handler, HandlerTable, SessionFunction } from "../../endpoints/server/handlers.ts";
import type { Session } from "../session/types.ts";

const HolderKey = z.object({ userKey: z.string().regex(USER_NKEY) });
/** How long a stopping host waits for its sessions to be revoked. The auth service revokes the rest later. */
const STOP_WAIT_MS = 10_000;
const MAX_ERROR_LENGTH = 4096;

/**
 * Declares a command that opens a session: a two-way stream with its caller. The handler returns `accept(…)`. `input`
 * gains the field `userKey`, which `openEndpointSession` fills in.
 * @see docs/services/sessions.md#try-it
 */
export function defineSession<const Name extends string, Shape extends z.ZodRawShape = Record<never, never>>(
  command: Pick<CommandDeclaration, "modes" | "capability" | "traits"> & {
    readonly name: Name;
    readonly input?: z.ZodObject<Shape>;
  },
) {
  const own: z.ZodObject = command.input ?? z.object({});
  const input = own.safeExtend(HolderKey.shape) as z.ZodType as z.ZodObject<Shape & typeof HolderKey.shape>;
  return { ...command, class: "ephemeral", effect: "write", session: true, input, output: SessionOffer } as const;
}

/** §13.1 does not let a user-owned service serve sessions, so it must not propose one for approval. */
export function assertNoSessions({ commands }: Contract): void {
  const name = [...commands.values()].find(({ declaration }) => declaration.session === true)?.declaration.name;
  if (name === undefined) return;
  throw contractInvalid(`a user-owned service cannot offer the session ${name}`, "host it with the capability serve");
}

type SessionHost = {
  readonly session: Session;
  readonly hasSignIn: boolean;
  readonly instance: CallingInstance;
  readonly stopping: AbortSignal;
  readonly callerErrorOf: CallerErrorOf;
  readonly onFault: (error: CotalError) => void;
};

type ServedSessions = {
  /** Those of session commands get `accept` in their context. */
  readonly handlers: HandlerTable;
  /** Call it after `stopping` has aborted. */
  readonly untilRevoked: () => Promise<void>;
};

export function serveSessions(host: SessionHost, { commands }: Contract, handlers: HandlerTable): ServedSessions {
  const { session, stopping } = host;
  // Each open session listens for the shutdown.
  setMaxListeners(0, stopping);
  const unrevoked = new Set<Promise<void>>();
  const revokeAfter = (ended: Promise<unknown>, grant: SessionGrant): void => {
    const revoked = ended
      .then(() => revokeSession(session, grant))
      .catch((thrown: unknown) => host.onFault(toCotalError(thrown)))
      .finally(() => unrevoked.delete(revoked));
    unrevoked.add(revoked);
  };

  const accept = async (command: string, args: unknown, call: CallContext, run: SessionFunction) => {
    if (!host.hasSignIn)
      throw notExecuted(ErrorCode.FailedPrecondition, "sessions need a space with sign-in", "use calls and events");
    const key = newKey("user");
    const { grant, holder, serving } = await callBuiltin(session.call, DELEGATION_CLUSTER, "session-offer", {
      ...host.instance,
      holder: { id: call.from, lifecycleUid: call.caller.uid },
      holderKey: HolderKey.parse(args).userKey,
      servingKey: key.publicKey,
    });
    const side = { side: "serving", uid: session.me.uid, key, sentinel: serving, incoming: MessageFrame } as const;
    const joining: Promise<MessageStream> = joinSession(connectBeside(session), grant, side);
    revokeAfter(joining.then(({ closed }) => closed).catch(toCotalError), grant);
    const stream = await joining;
    endBeforeExpiry(stream, grant);
    endOnAbort(stream, stopping, "process-exit");
    void runToEnd(stream, grant, run, (thrown) => host.callerErrorOf(thrown, command, call.requestId));
    return { grant, sentinel: holder };
  };

  const withAccept = (command: string, handle: Handler): Handler => {
    if (commands.get(command)?.declaration.session !== true) return handle;
    return (args, call) =>
      handle(args, Object.assign(call, { accept: (run: SessionFunction) => accept(command, args, call, run) }));
  };
  return {
    handlers: Object.fromEntries(Object.entries(handlers).map(([name, handle]) => [name, withAccept(name, handle)])),
    untilRevoked: () => waitSettled(Promise.all(unrevoked), STOP_WAIT_MS),
  };
}

/** Runs the application's function once the caller has joined, and closes the session when the caller has read all. */
async function runToEnd(
  stream: MessageStream,
  grant: SessionGrant,
  run: SessionFunction,
  callerErrorOf: (thrown: unknown) => CotalError,
): Promise<void> {
  if (!(await stream.untilPeerJoins())) return;
  try {
    await run(messagesOn(stream, grant));
  } catch (thrown) {
    const { code, message } = callerErrorOf(thrown);
    await stream.sendWhenPossible({ k: "error", code, message: keepStart(message, MAX_ERROR_LENGTH) });
  }
  // Revoking the session disconnects the caller, which must not cut off the last messages.
  await stream.untilCapacity(grant.window);
  stream.end("closed");
}
