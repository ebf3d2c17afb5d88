/** Attaches to an agent. An interrupted attach session is not resumed: a new one starts and resends the screen. */
import { StringDecoder } from "node:string_decoder";
import { unlessAborted } from "../../core/async/wait.ts";
import { openConnection } from "../../core/broker/connection/connect.ts";
import type { AgentInfo, AgentRef } from "../contract/manager-shapes.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { ATTACH_CLUSTER, AttachAnswer } from "../contract/attach.ts";
import {
  AgentFrame,
  MAX_PROMPT_LENGTH,
  TERMINAL_SIZE,
  type ViewerFrame,
  dataFrames,
} from "../../delegation/contract/sessions.ts";
import { newKey } from "../../core/keys/keys.ts";
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { brokerOf } from "../../delegation/client/broker-address.ts";
import type { Session } from "../../sdk/session/types.ts";
import type { FrameStream } from "../../delegation/client/frame-stream.ts";
import { endOnAbort, joinSession } from "../../delegation/client/session-stream.ts";
import { type AgentAddress, agentFailure, refOf } from "./agents.ts";
import type { AttachEvent, AttachOptions, Attachment, DetachReason } from "./attachment.ts";

type Viewer = Pick<Session, "call" | "me" | "closed">;
type Opened = { readonly agent: AgentInfo; readonly stream: FrameStream<AgentFrame, ViewerFrame> };
type State = {
  readonly session: Viewer;
  readonly detach: AbortController;
  current: Opened;
  lastEntrySeq?: number;
  /** The latest size. It is sent again after an interruption, in case it was lost. */
  resize?: ViewerFrame | undefined;
};

/** How long transient failures are retried on the first attach, and by default after an interruption. */
const FIRST_ATTEMPTS_MS = 5000;
const RECONNECT_MS = 60_000;
const INTERRUPTIONS: readonly DetachReason[] = ["disconnected", "expired", "manager-restart"];

/**
 * Opens a terminal agent's screen, or another agent's transcript. Requires the capability `approve` or `admin`.
 * @see docs/teams/attach.md#from-a-program
 */
export async function attach(session: Viewer, agent: AgentAddress, options: AttachOptions = {}): Promise<Attachment> {
  const { signal, reconnectMs = RECONNECT_MS } = options;
  addBuiltinEndpoint(EndpointName.Manager, ATTACH_CLUSTER);
  const detach = new AbortController();
  const abort = detach.abort.bind(detach);
  if (signal?.aborted === true) abort();
  signal?.addEventListener("abort", abort, { signal: detach.signal });
  void session.closed.then(abort);
  const current = await openWithRetries(session, refOf(agent), detach.signal, FIRST_ATTEMPTS_MS);
  if (current === undefined) throw notExecuted(ErrorCode.Cancelled, "attaching was cancelled");
  const state: State = { session, detach, current };
  return {
    agent: current.agent,
    mode: current.agent.agent === "terminal" ? "terminal" : "transcript",
    events: follow(state, reconnectMs),
    write: (data) => state.current.stream.send(...dataFrames(data)),
    prompt: (text) => {
      if (text.length > MAX_PROMPT_LENGTH)
        throw badRequest(`a prompt can have at most ${MAX_PROMPT_LENGTH} characters`);
      state.current.stream.send({ k: "prompt", text });
    },
    resize: (cols, rows) => {
      state.resize = { k: "resize", cols: clampSize(cols), rows: clampSize(rows) };
      void state.current.stream.sendWhenPossible(state.resize);
    },
    close: async () => {
      abort();
      await state.current.stream.closed;
    },
  };
}

const clampSize = (size: number): number =>
  Math.min(TERMINAL_SIZE.max, Math.max(TERMINAL_SIZE.min, Math.floor(size) || 0));

/** Returns `undefined` as soon as `signal` aborts. */
function openWithRetries(
  session: Viewer,
  agent: AgentRef,
  signal: AbortSignal,
  limitMs: number,
): Promise<Opened | undefined> {
  return unlessAborted(
    retryTransient(() => open(session, agent, signal), signal, limitMs),
    signal,
  );
}

async function open(session: Viewer, ref: AgentRef, signal: AbortSignal): Promise<Opened> {
  signal.throwIfAborted();
  // Each attach session has its own broker connection, which logs in with this new key.
  const key = newKey("user");
  const { data } = await session
    .call(EndpointName.Manager, "attach", { agent: ref, userKey: key.publicKey })
    .catch(explainDenial);
  const { agent, grant, sentinel } = AttachAnswer.parse(data);
  const stream: Opened["stream"] = await joinSession(
    (login) => openConnection({ ...brokerOf(session), ...login, signal }),
    grant,
    { side: "holder", uid: session.me.uid, key, sentinel, incoming: AgentFrame },
  );
  endOnAbort(stream, signal, "closed");
  await stream.untilCapacity(1);
  // The manager sends no output until it receives `ready`.
  stream.send({ k: "ready" });
  return { agent, stream };
}

/** Rewords a permission error, because the broker's message names only the denied subject. */
function explainDenial(cause: unknown): never {
  if (toCotalError(cause).code !== ErrorCode.PermissionDenied) throw cause;
  throw new CotalError(
    ErrorCode.PermissionDenied,
    "only the agent's owner with the capability approve, or an admin, may attach",
    {
      outcome: Outcome.NotExecuted,
      next: toCotalError(cause).next ?? "ask the agent's owner",
      cause,
    },
  );
}

async function* follow(state: State, reconnectMs: number): AsyncGenerator<AttachEvent, void, undefined> {
  const { session, detach } = state;
  try {
    for (;;) {
      yield* eventsOf(state);
      const reason = detach.signal.aborted ? "closed" : await state.current.stream.closed;
      if (reconnectMs === 0 || !INTERRUPTIONS.includes(reason)) return yield { type: "end", reason };
      yield { type: "reconnecting", reason };
      try {
        const next = await openWithRetries(session, refOf(state.current.agent), detach.signal, reconnectMs);
        if (next === undefined) return yield { type: "end", reason: "closed" };
        state.current = next;
      } catch (thrown) {
        return yield {
          type: "end",
          reason: agentFailure(thrown) === "down" ? "target-despawn" : reason,
          message: toCotalError(thrown).message,
        };
      }
      if (state.resize !== undefined) void state.current.stream.sendWhenPossible(state.resize);
      yield { type: "reconnected" };
    }
  } finally {
    detach.abort();
  }
}

async function* eventsOf(state: State): AsyncGenerator<AttachEvent, void> {
  const decoder = new StringDecoder();
  for await (const frame of state.current.stream.frames()) {
    if (state.detach.signal.aborted) return;
    if (frame.k === "data") yield { type: "output", data: decoder.write(Buffer.from(frame.b, "base64")) };
    else if (frame.k === "resize") yield { type: "screen", cols: frame.cols, rows: frame.rows };
    else if (frame.k === "drop") yield { type: "dropped", count: frame.bytes, unit: "bytes" };
    else if (frame.k === "rejected") yield { type: "rejected", message: frame.message };
    else {
      const missed = state.lastEntrySeq === undefined ? 0 : frame.entry.seq - state.lastEntrySeq - 1;
      // A new attach session repeats recent entries. Skip those that were already yielded.
      if (missed < 0) continue;
      if (missed > 0) yield { type: "dropped", count: missed, unit: "entries" };
      state.lastEntrySeq = frame.entry.seq;
      yield { type: "entry", entry: frame.entry };
    }
  }
}
