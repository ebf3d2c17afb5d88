/** The client of the `manager` commands that start and control agents. */
import { pollInterval } from "../../core/async/timings.ts";
import { pause } from "../../core/async/wait.ts";
import { isCode } from "../../core/broker/errors.ts";
import { AgentActivity, SteerAnswer, SteerArgs } from "../contract/activity.ts";
import * as shape from "../contract/manager-shapes.ts";
import { defaultAgentName } from "../../core/contract/agent-names.ts";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { MANAGER_CLUSTER, refusePersonaPath } from "../contract/manager.ts";
import type { CommandName } from "../../endpoints/contract/schema/declare.ts";
import { CHUNK_BYTES } from "../contract/transfer.ts";
import { MAX_UPLOAD_BYTES } from "../contract/upload-limits.ts";
import { UploadAnswer, UploadedFile } from "../contract/uploads.ts";
import { jsonSchemaIn } from "../../requests/client/json-schema.ts";
import { fieldsOf } from "../../requests/contract/json-schema-fields.ts";
import { type AgentGoalOptions, type ManagerCalls, type Transport, checked, managerCalls } from "./manager-calls.ts";
import { type ServingOptions, waitUntilServing } from "./serving.ts";

/** `NAME`, `OWNER.NAME`, or an object such as the result of `spawn`. */
export type AgentAddress = string | shape.AgentRef;

/** Options of `Agents.logs`. */
export type LogOptions = {
  /** How many existing entries to start with. Default: 200. */
  readonly limit?: number;
  /** Waits for new entries until the agent ends or `signal` aborts. */
  readonly follow?: boolean;
  readonly signal?: AbortSignal;
};

/** The methods that start and control agents. */
export type AgentControl = {
  /** Starts an agent, and resolves once it can receive messages. */
  readonly spawn: (args: shape.SpawnArgs, options?: AgentGoalOptions) => Promise<shape.AgentInfo>;
  /** Lists your agents. */
  readonly list: (filter?: shape.PsArgs) => Promise<shape.PsAnswer>;
  /** Describes an agent that is running or ended recently. Throws `not-found` for any other. */
  readonly get: (agent: AgentAddress) => Promise<shape.AgentInfo>;
  /** Cancels the current turn, pauses, resumes or restarts. `restart-fresh` also discards the conversation. */
  readonly control: (agent: AgentAddress, action: shape.ControlAction) => Promise<shape.AgentInfo>;
  /**
   * Restarts an agent with the current text of its persona, once its running turns have ended. It keeps its address, requests,
   * unread messages and conversations. Only the actor that spawned it may call this.
   *
   * Throws `failed-precondition` if the new version does not start. The agent's work then waits for the next update.
   */
  readonly update: (agent: AgentAddress) => Promise<shape.AgentInfo>;
  /** Makes an agent join or leave a channel that it may read. */
  readonly membership: (agent: AgentAddress, action: "join" | "leave", channel: string) => Promise<shape.AgentInfo>;
  /** Stops an idle agent's processes and frees its slot. Its next `turn` or `ask` starts it again, in its conversation. */
  readonly standby: (agent: AgentAddress) => Promise<shape.AgentInfo>;
  /**
   * Stops an agent and retires its identity. Resolves once its name is free. Safe to repeat. Its role's open requests and
   * threads move to another holder, if there is one.
   *
   * With `drainMs`, it first finishes what it has started, for at most that long, and is listed as `stopping`. Its manager
   * completes the drain even if the caller exits. A repeat can shorten the time, but not extend it.
   */
  readonly despawn: (agent: AgentAddress, options?: Omit<shape.DespawnArgs, "agent">) => Promise<shape.AgentInfo>;
  /**
   * Resolves once the agent has been able to take requests, including those for its role, for `stableMs` without a restart.
   * `spawn` does not wait for that: a program may not have called `onRequest`, and an A2A server may be down. No request is
   * sent, so this does not show that its answers are right.
   *
   * Throws `failed-precondition` if it ends, and `deadline-exceeded` if it does not serve in time. Throws `unimplemented` if
   * it keeps running but cannot tell, because its program does not report that.
   */
  readonly waitUntilServing: (agent: AgentAddress, options?: ServingOptions) => Promise<shape.AgentInfo>;
  /** Resolves when the agent has ended for good, with the cause if still known. A restart does not count. */
  readonly waitUntilDown: (agent: AgentAddress, signal?: AbortSignal) => Promise<shape.AgentEnd | undefined>;
  /** Iterates over the entries of an agent's log. Requires the capability `approve`. */
  readonly logs: (agent: AgentAddress, options?: LogOptions) => AsyncIterable<shape.LogEntry>;
  /** Says what an agent is doing in its running turn. Requires the capability `approve`. */
  readonly activity: (agent: AgentAddress) => Promise<AgentActivity>;
  /** Adds a person's message to a running `turn`, if the agent program supports that. It never starts a turn. */
  readonly steer: (args: SteerArgs) => Promise<SteerAnswer>;
  /** Prompts an agent and waits for its turn to end. The turn survives a restart of the agent or its manager. */
  readonly turn: (args: shape.TurnArgs, options?: AgentGoalOptions) => Promise<shape.TurnResult>;
  /** Like `turn`, but the agent must answer with the fields in `schema`, or in the form of `jsonSchema`. */
  readonly ask: (args: shape.AskArgs | shape.JsonSchemaAskArgs, options?: AgentGoalOptions) => Promise<shape.AskResult>;
  /** Stores up to 10 MiB on the running managers, for the `files` of a turn. It is removed after a week without use. */
  readonly upload: (name: string, bytes: Uint8Array) => Promise<UploadedFile>;
  /** Cancels a `spawn`, `turn`, `ask`, `exec`, `diff` or `land`. Does nothing if it has finished. */
  readonly cancel: (goalId: string) => Promise<void>;
  /** Lists the personas that you can spawn, or only the named one. With `repository`, asks only its managers. */
  readonly personas: (name?: string, repository?: string) => Promise<shape.PersonasAnswer>;
  /** Creates or replaces one of your personas from the text of a persona file. */
  readonly definePersona: (name: string, text: string) => Promise<shape.PersonaSetAnswer>;
  /** Removes a persona that you defined. Its agents keep running. */
  readonly removePersona: (name: string) => Promise<shape.PersonaSetAnswer>;
  /** Lists the managers and their capacity. */
  readonly managers: () => Promise<shape.StatusAnswer>;
};

/** How long `despawn` and a restart wait for the agent. */
const SETTLE_MS = 60_000;
const POLL_MS = pollInterval(500);
const LOG_PAGE = 1000;
const NEVER = new AbortController().signal;

type ManagerCommand = CommandName<typeof MANAGER_CLUSTER>;
type Request = ManagerCalls<ManagerCommand>["request"];

export function agentControlOf(session: Transport): AgentControl {
  const { request, runAction } = managerCalls(session, MANAGER_CLUSTER);
  const callOnAgent = async (
    command: ManagerCommand,
    agent: AgentAddress,
    args: object = {},
  ): Promise<shape.AgentInfo> => request(command, { ...args, agent: refOf(agent) }, shape.AgentInfo);
  const get: AgentControl["get"] = (agent) => callOnAgent("inspect", agent);
  return {
    spawn: async (args, options) => {
      refusePersonaPath(args);
      return shape.AgentInfo.parse(await runAction("spawn", checked(shape.SpawnArgs, args), options));
    },
    turn: async (args, options) =>
      shape.TurnResult.parse(await runAction("turn", checked(shape.TurnArgs, withRef(args)), options)),
    ask: async (args, options) =>
      shape.AskResult.parse(await runAction("ask", checked(shape.AskArgs, withRef(withSchema(args))), options)),
    upload: (name, bytes) => upload(request, name, bytes),
    cancel: async (goalId) => {
      await session.goals.open(EndpointName.Manager, goalId).cancel().catch(ignoring(ErrorCode.FailedPrecondition));
    },
    list: (filter = {}) => request("ps", filter, shape.PsAnswer),
    get,
    control: async (agent, action) =>
      unlessEnded(await waitWhile("restarting", await callOnAgent("control", agent, { action }), get)),
    update: async (agent) => {
      const first = await callOnAgent("control", agent, { action: "restart", updatesPersona: true });
      const getStarting: typeof get = async (same) => unlessFailingToStart(await get(same));
      return unlessEnded(await waitWhile("restarting", first, getStarting, SETTLE_MS + shape.UPDATE_WAIT_MS));
    },
    membership: (agent, action, channel) => callOnAgent("membership", agent, { action, channel }),
    standby: (agent) => callOnAgent("standby", agent),
    despawn: async (agent, options) =>
      waitWhile("stopping", await callOnAgent("despawn", agent, options), get, SETTLE_MS + (options?.drainMs ?? 0)),
    waitUntilServing: (agent, options = {}) => waitUntilServing((last) => get(last ?? agent), options),
    waitUntilDown: (agent, signal = NEVER) => waitUntilDown(get, agent, signal),
    logs: (agent, options = {}) => readLog(request, () => get(agent), options),
    activity: async (agent) => request("activity", { agent: refOf(agent) }, AgentActivity),
    steer: async (args) => request("steer", checked(SteerArgs, withRef(args)), SteerAnswer),
    personas: async (name, repository) =>
      request("personas", checked(shape.PersonasArgs, { name, repository }), shape.PersonasAnswer),
    definePersona: (name, text) => setPersona(request, name, text),
    removePersona: (name) => setPersona(request, name, null),
    managers: () => request("status", {}, shape.StatusAnswer),
  };
}

/**
 * Returns why a `spawn`, `turn` or `ask` failed, if the manager gave one of the reasons that programs act on.
 * @example
 * await agentsOf(session).turn({ agent, prompt: "Go on." }).catch((error) => console.log(agentFailure(error)));
 */
export function agentFailure(error: unknown): shape.AgentFailure | undefined {
  const detail = toCotalError(error).details.find(({ kind }) => kind === shape.AGENT_FAILURE);
  return shape.AgentFailure.safeParse(detail?.["reason"]).data;
}

/**
 * Returns the `personaVersion` of an agent that is spawned from a persona file with this text.
 * @example const isOutdated = agent.personaVersion !== personaVersion(readFileSync(".cotal/agents/coder.md", "utf8"));
 */
export const personaVersion = (text: string): string => digestOf(text);

export function refOf(agent: AgentAddress): shape.AgentRef {
  if (typeof agent !== "string") return checked(shape.AgentRef, { ...agent, name: agentName(agent.name) });
  const dot = agent.indexOf(".");
  const name = agentName(agent.slice(dot + 1).replace(/^@/, ""));
  return checked(shape.AgentRef, dot === -1 ? { name } : { name, owner: agent.slice(0, dot) });
}

/** Leaves a name that is not text for the schema to report. */
const agentName = (name: string): string => (typeof name === "string" ? defaultAgentName(name) : name);

const withRef = <T extends { readonly agent: shape.AgentRef }>(args: T): T => ({ ...args, agent: refOf(args.agent) });

/** The command always requires `schema`. */
function withSchema(args: shape.AskArgs | shape.JsonSchemaAskArgs): shape.AskArgs {
  const jsonSchema = jsonSchemaIn(args);
  return jsonSchema === undefined ? (args as shape.AskArgs) : { ...args, jsonSchema, schema: fieldsOf(jsonSchema) };
}

const ignoring =
  (code: ErrorCode) =>
  (thrown: unknown): undefined => {
    if (isCode(thrown, code)) return undefined;
    throw thrown;
  };

function unlessEnded(info: shape.AgentInfo): shape.AgentInfo {
  if (info.ended === undefined) return info;
  throw new CotalError(ErrorCode.FailedPrecondition, `${info.name} has ended: ${info.ended.reason}`, {
    next: "spawn it again",
  });
}

/** One failed start can be due to a short outage of a daemon. */
function unlessFailingToStart(info: shape.AgentInfo): shape.AgentInfo {
  if ((info.failedStarts ?? 0) < 2) return info;
  throw new CotalError(
    ErrorCode.FailedPrecondition,
    `${info.name} does not start with its new persona: ${info.detail}`,
    {
      outcome: Outcome.Executed,
      next: "its requests and messages wait; correct the persona, and repeat this command",
    },
  );
}

async function waitWhile(
  state: shape.AgentState,
  first: shape.AgentInfo,
  get: AgentControl["get"],
  limitMs = SETTLE_MS,
): Promise<shape.AgentInfo> {
  const deadline = performance.now() + limitMs;
  let info = first;
  while (info.state === state && performance.now() < deadline) {
    await pause(POLL_MS, undefined);
    info = await retryTransient(() => get(first), NEVER, deadline - performance.now());
  }
  if (info.state !== state) return info;
  throw new CotalError(
    ErrorCode.DeadlineExceeded,
    `${info.name} is still ${state}${info.detail ? `: ${info.detail}` : ""}`,
    {
      outcome: Outcome.Executed,
      next: "the manager keeps trying; check cotal ps",
    },
  );
}

async function waitUntilDown(
  get: AgentControl["get"],
  agent: AgentAddress,
  signal: AbortSignal,
): Promise<shape.AgentEnd | undefined> {
  let pinned = agent;
  const read = (): Promise<shape.AgentInfo | undefined> => get(pinned).catch(ignoring(ErrorCode.NotFound));
  while (!signal.aborted) {
    const info = await retryTransient(read, signal);
    if (info === undefined || info.ended !== undefined) return info?.ended;
    // `info` includes the agent's UID, so a later agent with the same name is not mistaken for this one.
    pinned = info;
    await pause(POLL_MS, signal);
  }
  throw notExecuted(ErrorCode.Cancelled, "the wait for the agent was cancelled");
}

async function* readLog(
  request: Request,
  find: () => Promise<shape.AgentInfo>,
  options: LogOptions,
): AsyncGenerator<shape.LogEntry> {
  const { limit = 200, follow = false, signal = NEVER } = options;
  const agent = refOf(await find());
  let after: number | undefined;
  const read = (): Promise<shape.LogsAnswer> =>
    request("logs", { agent, after, limit: after === undefined ? limit : Math.max(limit, LOG_PAGE) }, shape.LogsAnswer);
  while (!signal.aborted) {
    const { entries, truncated, ended } = await (follow ? retryTransient(read, signal) : read());
    yield* entries;
    after = entries.at(-1)?.seq ?? after ?? 0;
    if (truncated) continue;
    if (ended || !follow) return;
    await pause(POLL_MS, signal);
  }
}

async function upload(request: Request, name: string, bytes: Uint8Array): Promise<UploadedFile> {
  if (bytes.length === 0 || bytes.length > MAX_UPLOAD_BYTES)
    throw badRequest(`${name} must have 1 to ${MAX_UPLOAD_BYTES} bytes, but has ${bytes.length}`);
  const file = checked(UploadedFile, { name, sha256: digestHex(digestOf(bytes)) });
  for (let offset = 0; offset < bytes.length; offset += CHUNK_BYTES) {
    const base64 = Buffer.from(bytes.subarray(offset, offset + CHUNK_BYTES)).toString("base64");
    const piece = { sha256: file.sha256, offset, base64, isLast: offset + CHUNK_BYTES >= bytes.length };
    if ((await request("upload", piece, UploadAnswer)).isComplete) break;
  }
  return file;
}

async function setPersona(request: Request, name: string, text: string | null): Promise<shape.PersonaSetAnswer> {
  try {
    return await request("persona-set", checked(shape.PersonaSetArgs, { name, text }), shape.PersonaSetAnswer);
  } catch (thrown) {
    const { code, outcome, message } = toCotalError(thrown);
    if (outcome !== Outcome.Unknown) throw thrown;
    throw new CotalError(code, `the persona ${name} may or may not have been changed: ${message}`, {
      outcome,
      next: `read it with cotal persona show ${name} before you rely on it`,
      cause: thrown,
    });
  }
}
