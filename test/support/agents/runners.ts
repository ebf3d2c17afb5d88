/** Starts real runners without a manager. For an `acp` persona, the test itself plays the agent. */
import { EventEmitter, on, once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Runner, startRunner } from "../../../services/manager/runner/control/handle.ts";
import type { Launch } from "../../../services/manager/runner/control/protocol.ts";
import { socketPath } from "../../../services/manager/runner/files.ts";
import type { InstructionSource } from "../../../services/manager/runner/instructions/sources.ts";
import { type CallTool, openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { readTranscript } from "../../../services/manager/runner/transcript.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { BUILD_DIRECTORY, programFile } from "../programs/programs.ts";
import type { TestSpace } from "../spaces/space.ts";

export const OWNER = `u_${"a".repeat(26)}`;

/** A turn that stays open until the test ends it. */
export type OpenTurn = {
  readonly text: string;
  readonly end: (text?: string, tokens?: number) => void;
  /** Ends the turn with this response, after saying `text`. */
  readonly respond: (response: object, text?: string) => void;
  /** Sends a session update. It also works after the turn has ended. */
  readonly update: (update: object) => void;
  /** Writes to the agent's standard output. */
  readonly print: (text: string) => void;
  readonly fail: (message: string) => void;
  /** Resolves with the kind of the selected option, or "cancelled". */
  readonly askPermission: (toolCall: object, onlyKind?: string) => Promise<string>;
};

/** A message for the running turn, which the test answers with an outcome such as `injected`. */
export type Steer = {
  readonly text: string;
  readonly answer: (outcome: string) => void;
  readonly fail: (message: string) => void;
};

export type TestAgent = {
  readonly id: string;
  readonly dir: string;
  readonly persona: Persona;
  runner: Runner;
  tool: CallTool;
  readonly nextTurn: () => Promise<OpenTurn>;
  /** The program offers steering only if the persona has `steer: true`. */
  readonly nextSteer: () => Promise<Steer>;
  readonly cancels: () => number;
  /** "new" or "load" for each conversation that a runner has opened. */
  readonly opened: readonly string[];
  /** Makes the agent keep its turns open when they are cancelled. */
  readonly ignoreCancel: () => void;
  readonly log: () => string;
  /** Waits for the runner to exit, and starts another. */
  readonly restart: (launch?: Partial<Launch>) => Promise<void>;
};

export type Runners = {
  readonly start: (
    name: string,
    persona?: Partial<Persona>,
    timings?: Launch["timings"],
    cwd?: string,
    base?: InstructionSource,
  ) => Promise<TestAgent>;
  readonly stopAll: () => Promise<void>;
};

async function playAgent(
  path: string,
  canSteer: boolean,
): Promise<Pick<TestAgent, "nextTurn" | "nextSteer" | "cancels" | "opened" | "ignoreCancel"> & { close: () => void }> {
  const events = new EventEmitter();
  const turns = on(events, "turn");
  const steers = on(events, "steer");
  let cancels = 0;
  const opened: string[] = [];
  let obeysCancel = true;
  const sessionId = "test";
  const options = ["allow_always", "allow_once", "reject_once"].map((kind) => ({ kind, name: kind, optionId: kind }));
  const server = createServer((socket) => {
    let cancel: (() => void) | undefined;
    const open = (how: string): object => {
      opened.push(how);
      return { sessionId };
    };
    const peer = openPeer(socket, socket, {
      initialize: () => ({
        protocolVersion: 1,
        agentCapabilities: { loadSession: true },
        _meta: { steering: { supported: canSteer } },
      }),
      "_session/steering": ({ prompt }: { prompt: [{ text: string }] }) =>
        new Promise((resolve, reject) => {
          events.emit("steer", {
            text: prompt[0].text,
            answer: (outcome) => resolve({ outcome }),
            fail: (message) => reject(new Error(message)),
          } satisfies Steer);
        }),
      "session/new": () => open("new"),
      "session/load": () => open("load"),
      "session/cancel": () => {
        cancels += 1;
        if (obeysCancel) cancel?.();
      },
      "session/prompt": ({ prompt }: { prompt: [{ text: string }] }) =>
        new Promise((resolve, reject) => {
          cancel = () => resolve({ stopReason: "cancelled" });
          const update = (sent: object): void => peer.notify("session/update", { sessionId, update: sent });
          const respond = (response: object, text = ""): void => {
            update({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
            resolve(response);
          };
          events.emit("turn", {
            text: prompt[0].text,
            end: (text, totalTokens) => respond({ stopReason: "end_turn", usage: { totalTokens } }, text),
            respond,
            update,
            print: (text) => void socket.write(text),
            fail: (message) => reject(new Error(message)),
            askPermission: async (toolCall, onlyKind) => {
              const offered = options.filter(({ kind }) => kind === (onlyKind ?? kind));
              const params = { sessionId, options: offered, toolCall: { toolCallId: "1", ...toolCall } };
              const answer = await peer.request<{ outcome: { optionId?: string } }>(
                "session/request_permission",
                params,
              );
              return answer.outcome.optionId ?? "cancelled";
            },
          } satisfies OpenTurn);
        }),
    });
  });
  await once(server.listen(path), "listening");
  return {
    opened,
    ignoreCancel: () => (obeysCancel = false),
    nextTurn: async () => ((await turns.next()).value as [OpenTurn])[0],
    nextSteer: async () => ((await steers.next()).value as [Steer])[0],
    cancels: () => cancels,
    close: () => server.close(),
  };
}

export function runnersOf(space: TestSpace, env: NodeJS.ProcessEnv = process.env): Runners {
  const root = mkdtempSync(join(tmpdir(), "cotal-runners-"));
  const started: Runner[] = [];
  const closers: (() => void)[] = [];
  const start: Runners["start"] = async (name, fields = {}, timings = {}, cwd = root, base) => {
    const dir = join(root, name);
    const { close, ...played } = await playAgent(`${dir}.sock`, fields.steer === true);
    closers.push(close);
    const { subscribe = [], allowPublish = [] } = fields;
    const role = fields.role === undefined ? {} : { role: fields.role };
    const { text } = await space.mint({ owner: OWNER, actor: name, subscribe, publish: allowPublish, ...role });
    const command = [process.execPath, programFile("services/manager/runner/bridge/main"), `${dir}.sock`];
    const channels = { subscribe, allowSubscribe: subscribe, allowPublish };
    // The agent that a test plays has only one session.
    const own = "command" in fields ? {} : ({ command, conversations: "shared" } as const);
    const launch: Launch = {
      persona: {
        name,
        permissions: "ask",
        programAsks: true,
        instructions: "",
        metadata: {},
        ...own,
        ...channels,
        ...fields,
      },
      access: { servers: [space.url], space: "main", name, credentials: { kind: "static", text }, ...role },
      cwd,
      timings: { batchMs: 20, retryMs: 10, quietMs: 50, ...timings },
      build: process.env[BUILD_DIRECTORY],
    };
    const run = async (changes?: Partial<Launch>): Promise<Pick<TestAgent, "runner" | "tool">> => {
      const runner = await startRunner(dir, { ...launch, ...changes }, env, base);
      started.push(runner);
      await runner.ready;
      return { runner, tool: toolCaller(socketPath(dir, "mcp")) };
    };
    const agent: TestAgent = {
      ...(await run()),
      id: `${OWNER}.${name}`,
      dir,
      persona: launch.persona,
      ...played,
      log: () =>
        readTranscript(dir, { limit: 1000 })
          .map((entry) => entry.text)
          .join("\n"),
      restart: async (changes) => {
        await agent.runner.exited;
        Object.assign(agent, await run(changes));
      },
    };
    return agent;
  };
  return {
    start,
    stopAll: async () => {
      await Promise.all(started.map((runner) => runner.stop()));
      for (const close of closers) close();
      rmSync(root, { recursive: true, force: true });
    },
  };
}
