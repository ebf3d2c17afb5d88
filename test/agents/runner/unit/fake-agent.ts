/** A runner's queue, scheduler and turns, with a fake driver and session. It needs fake timers. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { ReasoningStreams } from "../../../../services/manager/runner/answers/without-reasoning.ts";
import { DEFAULT_TIMINGS } from "../../../../services/manager/runner/control/protocol.ts";
import { admit } from "../../../../services/manager/runner/inbox/intake.ts";
import { createExchanges } from "../../../../services/manager/runner/peers/exchanges.ts";
import { Parents } from "../../../../services/manager/runner/peers/parents.ts";
import { openStatus } from "../../../../services/manager/runner/status.ts";
import { openStore } from "../../../../services/manager/runner/store.ts";
import { linkedRequests } from "../../../../services/manager/runner/tools/ask-peers.ts";
import { InputQueue } from "../../../../services/manager/runner/turns/queue.ts";
import { Scheduler } from "../../../../services/manager/runner/turns/scheduler.ts";
import { createWorkflowTurns } from "../../../../services/manager/runner/work/open-workflow-turns.ts";
import { REPLY_PART } from "../../../../shared/requests/contract/requests.ts";

export const CHILD_ID = `req_${"c".repeat(24)}`;
const ME = { id: "acme.desk", name: "desk", principal: { owner: "acme", actor: "desk" } };

export const settle = (ms = 20) => vi.advanceTimersByTimeAsync(ms);

function newDirectory(): string {
  const dir = mkdtempSync(join(tmpdir(), "cotal-work-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

/** With the directory of an earlier one, this is that agent after a restart. */
export function startFakeAgent(dir = newDirectory()) {
  /** Each reply as its state, if it has one, and its text. */
  const replies: string[] = [];
  const prompts = [];
  const ignore = () => undefined;
  const child = { id: CHILD_ID, result: () => new Promise(ignore), cancel: async () => undefined };
  const session = {
    me: ME,
    dm: async (_to, parts) => {
      const { state } = parts.find(({ kind }) => kind === REPLY_PART) ?? {};
      replies.push([state, parts[0].text].filter((each) => each !== undefined).join(": "));
      return { seq: replies.length };
    },
    request: async () => child,
    requests: {
      get: () => child,
      begin: async () => ({ signal: new AbortController().signal, write: ignore, end: ignore }),
    },
    call: () => Promise.reject(new Error("there is no delivery service")),
  };
  const driver = {
    prompt: (text: string) => new Promise((end) => prompts.push({ text, end })),
    cancel: () => prompts.at(-1).end({ ended: "normally", text: "", stoppedEarly: "it was cancelled" }),
  };
  const transcript = { add: ignore, beginTurn: () => ignore, ofThread: () => transcript };
  const stopping = new AbortController();
  const launch = { persona: { conversations: "shared" }, cwd: dir };
  const store = openStore(dir);
  const queue = new InputQueue(store);
  const parents = new Parents({ transcript, session, store, queue });
  const context = {
    dir,
    launch,
    session,
    transcript,
    store,
    queue,
    parents,
    command: { preset: "acp" },
    preset: { driver: "acp" },
    timings: DEFAULT_TIMINGS,
    status: openStatus(dir),
    stopping: stopping.signal,
    fail: (thrown) => Promise.reject(thrown),
    accepts: () => true,
    permissions: { withdrawAll: ignore },
    workflows: createWorkflowTurns({ dir, launch }, store, queue, parents),
    exchanges: createExchanges(store, DEFAULT_TIMINGS.holdMs),
    streams: new ReasoningStreams(),
    sending: new Set(),
  };
  for (const input of store.state.unread) queue.add(input);
  const scheduler = new Scheduler(context, driver);
  const { running } = scheduler;
  const host = {
    ...context,
    turn: () => running.ofToolCall(undefined),
    wasJustInterrupted: () => running.wasJustCancelled(undefined),
  };
  return {
    dir,
    replies,
    prompts,
    scheduler,
    queue,
    workflows: context.workflows,
    stop: () => stopping.abort(),
    receive: (item) => admit(context, { kind: "dm", ts: 0, parts: [], ack: ignore, nak: ignore, ...item }),
    askPeer: () => linkedRequests(host).request({ role: "billing" }, "Is it paid?"),
    /** Ends the running prompt. */
    end: async (result) => {
      prompts.at(-1).end({ ended: "normally", ...result });
      await settle();
    },
  };
}
