/**
 * The manager's data directory.
 *
 * - `instance`, `lock`: its instance id, and the lock that keeps a second process from using the directory
 * - `data-version`: how many of `../migrations` have run
 * - `agents/ID/agent.json`: an agent's record, next to its runner's files
 * - `ended.json`: the most recently ended agents
 * - `earlier-logs/`: the logs of a team's ended agents
 * - `transcripts/`, `uploads/`: transcripts, and files for turns, that were transferred here
 * - `personas/`: persona files that `cotal team up` installed
 * - `permission-choice.json`: an answer that `cotal do` remembers
 * - `worktrees/`, `reservations/`, `jobs/`, `processes/`: see `../../../coding/manager/`
 *
 * Invariant: a record is written before the agent has an identity or a process, and removed after it has neither.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { makeFolderDurably, removeDurably } from "../../../shared/core/durable-files.ts";
import { z } from "zod";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { AgentEnd, AgentInfo, AgentState, LogEntry } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { SpawnGoal } from "../../../shared/agents/rows.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { Worktree } from "./worktrees.ts";

const MAX_ENDED = 100;

export const FinalState = AgentState.extract(["stopped", "failed", "escalated"]);
export type FinalState = z.infer<typeof FinalState>;

/** `code` and `next` belong to the error of a failed start. */
const End = AgentEnd.extend({ state: FinalState, code: z.enum(ErrorCode).optional(), next: z.string().optional() });
export type End = z.infer<typeof End>;

/** `until` is when the agent ends at the latest. */
const Drain = z.object({ by: z.string(), reason: z.string(), until: z.number() });
export type Drain = z.infer<typeof Drain>;

const StoredPersona = z.custom<Persona>((value) => typeof value === "object" && value !== null);

/** A `FallbackChain` as it was at the spawn, and the agent's position in it. Position 0 is its own persona. */
const Fallback = z.object({
  fallbacks: z.array(z.object({ name: z.string(), persona: StoredPersona })),
  returnsTo: z.number().optional(),
  problems: z.array(z.string()),
  current: z.number(),
  /** The position whose quota ended last. */
  from: z.number().optional(),
  switches: z.number(),
  /** Set from a switch until the new program is ready. */
  isUntried: z.boolean().optional(),
  /** Why a fallback could not start. */
  failure: z.string().optional(),
  /** When the agent last left each position. */
  leftAt: z.record(z.string(), z.number()),
});
export type Fallback = z.infer<typeof Fallback>;

const AgentRecord = z.object({
  v: z.literal(1),
  agentId: z.string(),
  owner: z.string(),
  name: z.string(),
  goal: SpawnGoal,
  spawnedAt: z.number(),
  /** A copy with the spawn's overrides. Later changes to the persona reach the agent only with an update. */
  persona: StoredPersona,
  fallback: Fallback.optional(),
  personaVersion: z.string(),
  cwd: z.string(),
  worktree: Worktree.optional(),
  /** The agent secret, with which the agent signs in. */
  secret: z.string(),
  secretDigest: z.string(),
  /** Lifecycle UIDs, the current one last. Each restore of a backup adds one. */
  uids: z.array(z.string()),
  /** Stands for the credential with which an A2A agent last started at its present address. See `variables.ts`. */
  credentialDigest: z.string().optional(),
  /** How many runners have been started. */
  launches: z.number(),
  hasBeenReady: z.boolean(),
  /** Set if it replaces an agent that its run had on another manager. */
  isReplacement: z.literal(true).optional(),
  /** Set if that replacement signs in as its `substituteActor`. */
  actor: z.string().optional(),
  restarts: z.number(),
  /** `launch` is the value of `launches` at the time of the crash. */
  crashes: z.array(z.object({ launch: z.number(), at: z.number() })),
  /** The turns that count against the spawn's limit, `goal.args.permits.turns`. */
  turnIds: z.array(z.string()),
  /** Checkpoint tokens of permission requests that may still be open. */
  approvals: z.array(z.string()),
  /** A requested restart that has not happened yet. A `fresh` one starts a new conversation. Running turns may go on until `finishesBy`. */
  restart: z.object({ fresh: z.boolean(), finishesBy: z.number().optional() }).optional(),
  /** `on` while the agent is stopped for lack of work. `ending` from when work arrives until it runs again. */
  standby: z.enum(["on", "ending"]).optional(),
  /** Set if that work is its next turn, and not an item in a pool. */
  standsByForTurn: z.boolean().optional(),
  /** Set if the manager chose that standby. A message then ends it, except for the `quietPosts` that were waiting. */
  automaticStandby: z.object({ quietPosts: z.number() }).optional(),
  /** The reason of a `suspend` that has not been lifted, as while its run waits for more budget. */
  suspension: z.string().optional(),
  /** When the manager found that the agent's run, and every fork of it, had ended. */
  runEndedAt: z.number().optional(),
  /** The actor of another run, such as a fork, that last gave the agent a turn. */
  adoptedBy: z.string().optional(),
  /** Once set, the agent only finishes its work, and then ends. */
  drain: Drain.optional(),
  /** Once set, the agent is only ever cleaned up. */
  end: End.optional(),
});
export type AgentRecord = z.infer<typeof AgentRecord>;

const EndedAgent = AgentRecord.pick({ agentId: true, uids: true, goal: true }).extend({
  end: End,
  info: AgentInfo,
  log: z.array(
    LogEntry.extend({
      tags: z.array(z.string()).readonly().optional(),
      approval: z.object({ id: z.string(), expiresAt: z.number() }).optional(),
    }),
  ),
});
export type EndedAgent = z.infer<typeof EndedAgent>;

export type AgentFiles = {
  readonly directoryOf: (agentId: string) => string;
  /** Also true if the record is unreadable. */
  readonly has: (agentId: string) => boolean;
  readonly readAll: () => AgentRecord[];
  readonly write: (record: AgentRecord) => void;
  readonly remove: (agentId: string) => void;
  readonly ended: () => readonly EndedAgent[];
  readonly addEnded: (agent: EndedAgent) => void;
  readonly replaceEnded: (agent: EndedAgent) => void;
};

export function agentFiles(data: string, log: Log): AgentFiles {
  const [agents, endedFile] = [join(data, "agents"), join(data, "ended.json")];
  const recordFile = (agentId: string): string => join(agents, agentId, "agent.json");
  const read = <T>(schema: z.ZodType<T>, file: string): T | undefined => {
    if (!existsSync(file)) return undefined;
    const parsed = schema.safeParse(parseJson(readFileSync(file)));
    if (!parsed.success) log.error("Ignoring a file that cannot be parsed", { file });
    return parsed.data;
  };
  makeFolderDurably(agents);
  let ended = read(z.array(EndedAgent), endedFile) ?? [];
  const files: AgentFiles = {
    directoryOf: (agentId) => join(agents, agentId),
    has: (agentId) => existsSync(recordFile(agentId)),
    readAll: () =>
      readdirSync(agents).flatMap((agentId) => {
        // A crash interrupted creating or removing the directory.
        if (!files.has(agentId)) files.remove(agentId);
        return read(AgentRecord.extend({ agentId: z.literal(agentId) }), recordFile(agentId)) ?? [];
      }),
    write: (record) => writePrivateInSharedFolder(recordFile(record.agentId), JSON.stringify(record)),
    remove: (agentId) => removeDurably(join(agents, agentId)),
    ended: () => ended,
    addEnded: (agent) => {
      ended = [...ended.filter(({ agentId }) => agentId !== agent.agentId), agent].slice(-MAX_ENDED);
      writePrivateInSharedFolder(endedFile, JSON.stringify(ended));
    },
    replaceEnded: (agent) => {
      ended = ended.map((each) => (each.agentId === agent.agentId ? agent : each));
      writePrivateInSharedFolder(endedFile, JSON.stringify(ended));
    },
  };
  return files;
}
