/**
 * `wait(replied(agent))` in the standard language, where it means a finished turn of this run. The engine finds that
 * turn in the journal, so the host only enforces the wait's timeout.
 */
import { isObject } from "../../../core/contract/json.ts";
import type { EffectRequest, JournalEntry } from "../types.ts";
import type { Completion } from "./outcomes.ts";

export const awaitsTurn = (request: EffectRequest): boolean =>
  request.standard && request.kind === "wait" && request.input.event.event === "replied";

type Signal = PromiseWithResolvers<void>;

export class Replies {
  /** By agent id, its finished turns in order. */
  readonly #turns = new Map<string, JournalEntry[]>();
  readonly #firstTurns = new Map<string, Signal>();

  register(entry: JournalEntry): void {
    const { repliedAgent: agent } = entry;
    if (agent === undefined) return;
    const turns = this.#turns.get(agent) ?? [];
    turns.push(entry);
    this.#turns.set(agent, turns);
    this.#firstTurn(agent).resolve();
  }

  /** Resolves once the agent has finished a turn. */
  any(agent: string): Promise<void> {
    return this.#firstTurn(agent).promise;
  }

  /** The outcome of a wait: the latest turn that had finished when it began, or else the first to finish in time. */
  outcomeOf(agent: string, { startedAt, dueAt = Infinity }: EffectRequest): Completion | undefined {
    const turns = this.#turns.get(agent) ?? [];
    const { result, endedAt: at = 0 } = turns.findLast(({ endedAt = 0 }) => endedAt <= startedAt) ?? turns[0] ?? {};
    if (!isObject(result)) return undefined;
    if (at > dueAt) return { status: "ok", result: null, endedAt: dueAt };
    const { status = null, note } = result;
    return { status: "ok", result: { agent, status, ...(note !== undefined && { note }), at }, endedAt: at };
  }

  #firstTurn(agent: string): Signal {
    const first = this.#firstTurns.get(agent) ?? Promise.withResolvers<void>();
    this.#firstTurns.set(agent, first);
    return first;
  }
}
