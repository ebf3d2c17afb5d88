/**
 * The agents of a run, and the rules for their turns. Only one turn runs at a time per agent and per Git worktree. A
 * turn may hand off (name the agent that should continue) only to an agent of the same run and worktree.
 *
 * A fork spawns new agents, but the steps that it copied name the parent run's agents. So the program keeps seeing the
 * parent's agent ids, which are replaced with the new ones in each request to the host.
 */
import type { Json } from "../../../core/contract/canonical.ts";
import { isObject } from "../../../core/contract/json.ts";
import { mapFields } from "../runtime/data.ts";
import type { AgentHandle, JournalEntry } from "../types.ts";
import { keyOf, withAncestors } from "./journal.ts";
import { type Completion, failure } from "./outcomes.ts";
import { Replies } from "./replies.ts";

export class Agents {
  /** What `spawn` and `participant` returned to the program, by agent id. */
  readonly #handles = new Map<string, AgentHandle>();
  readonly #respawnedIds = new Map<string, string>();
  readonly #lastInQueue = new Map<string, Promise<void>>();
  readonly #worktreeUsers = new Map<string, string>();
  /** The entries of successful spawns, by agent id. */
  readonly #spawns = new Map<string, JournalEntry>();
  readonly #ended = new Set<string>();
  readonly #withdrawnPaths = new Set<string>();
  /** In the standard language: the worktrees in which an agent is being spawned. */
  readonly spawningIn = new Set<string>();
  readonly replies = new Replies();

  register(entry: JournalEntry): void {
    const { kind, status, result, inherited, endedAgent, withdrawn } = entry;
    this.replies.register(entry);
    if (endedAgent !== undefined) this.#ended.add(endedAgent);
    withdrawn?.forEach((path) => this.#withdrawnPaths.add(path));
    if ((kind !== "spawn" && kind !== "participant") || status !== "ok" || !isObject(result)) return;
    const handle = (inherited?.result ?? result) as AgentHandle;
    this.#handles.set(handle.agent, handle);
    if (kind === "spawn") this.#spawns.set(handle.agent, entry);
    if (inherited) this.#respawnedIds.set(handle.agent, (result as AgentHandle).agent);
  }

  spawnOf(agent: string): JournalEntry | undefined {
    return this.#spawns.get(agent);
  }

  /** The spawns whose agents have not ended, as far as a run of the standard language knows. */
  living(): JournalEntry[] {
    return [...this.#spawns]
      .filter(([agent]) => !this.#ended.has(agent))
      .map(([, entry]) => entry)
      .filter((entry) => !withAncestors(keyOf(entry)).some((path) => this.#withdrawnPaths.has(path)));
  }

  /** Replaces the ids of a parent run's agents in a step's input. */
  translate(value: Json): Json {
    if (this.#respawnedIds.size === 0 || value === null) return value;
    if (typeof value === "string") return this.#respawnedIds.get(value) ?? value;
    if (Array.isArray(value)) return value.map((item) => this.translate(item));
    return typeof value === "object" ? mapFields(value, (item) => this.translate(item)) : value;
  }

  /** Joins the queue for an agent's turns. The caller must `leave`, even if it stops waiting for `ready`. */
  enqueue(agent: string): { readonly ready: Promise<void>; readonly leave: () => void } {
    const ready = this.#lastInQueue.get(agent) ?? Promise.resolve();
    const left = Promise.withResolvers<void>();
    this.#lastInQueue.set(
      agent,
      ready.then(() => left.promise),
    );
    return { ready, leave: left.resolve };
  }

  /** Returns a failure unless the agent belongs to this run. */
  checkOwn(agent: string): Completion | undefined {
    return this.#handles.has(agent) ? undefined : failure("L4016", `the agent ${agent} was not spawned by this run`);
  }

  /** Returns a failure for the participant, which no manager runs. */
  checkManaged(agent: string): Completion | undefined {
    if (this.#handles.get(agent)?.kind !== "participant") return undefined;
    return failure("L4016", `${agent} is the run's participant, but this step needs an agent from spawn()`);
  }

  /** Reserves the agent's worktree until `endTurn`, or returns why the turn cannot start. */
  beginTurn(agent: string): Completion | undefined {
    const handle = this.#handles.get(agent);
    if (handle?.worktree === undefined) return this.checkOwn(agent);
    const user = this.#worktreeUsers.get(handle.worktree);
    if (user !== undefined) return failure("L4008", `${user} is already working in the worktree ${handle.worktree}`);
    this.#worktreeUsers.set(handle.worktree, agent);
    return undefined;
  }

  endTurn(agent: string): void {
    for (const [worktree, user] of this.#worktreeUsers) if (user === agent) this.#worktreeUsers.delete(worktree);
  }

  /** Replaces the `to` of a handoff, which is an agent's id or a persona that only one agent has, with its handle. */
  resolveHandoff(from: string, result: Json): Completion {
    if (!isObject(result) || result["status"] !== "handoff") return { status: "ok", result };
    const name = result["to"] ?? null;
    const handles = [...this.#handles.values()];
    const [ofPersona, ...others] = handles.filter(({ persona }) => persona === name);
    const to =
      handles.find(({ agent }) => this.translate(agent) === name) ?? (others.length === 0 ? ofPersona : undefined);
    if (to === undefined)
      return failure(
        "L4005",
        `${from} handed off to ${JSON.stringify(name)}, which does not identify an agent of this run`,
      );
    if (to.worktree !== this.#handles.get(from)?.worktree)
      return failure("L4004", `${from} handed off to ${to.agent}, which is in another worktree`);
    return { status: "ok", result: { ...result, to } };
  }
}
