/**
 * Detects agents that keep messaging each other without doing any work.
 *
 * An exchange is all the messages that follow from one turn. Each carries the exchange's id and its distance from that
 * turn in its `contextId`, so the route does not matter: direct messages, channels and roles, among any number of
 * agents. A person's message, a workflow's turn and a turn that does work each start a new exchange.
 */
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import { answeredId, exchangeIn, isPerson } from "./replies.ts";
import { type Exchange, type ExchangeCount, type Input, type Store, pushBounded } from "./store.ts";

const DEFAULT_MAX_TURNS = 8;
/** A question and its answer are never a loop, however many an agent sends at once. */
const FIRST_COUNTED_HOP = 3;
const MAX_EXCHANGES = 128;

export type Exchanges = {
  /** Returns the exchange of an incoming message, if it is part of one. */
  readonly of: (item: InboxItem) => Exchange | undefined;
  /** Notes a message that the agent sent, because a peer without a runner copies no `contextId` to its reply. */
  readonly sent: (id: string, exchange: Exchange) => void;
  /** Counts a turn in which the agent sent a message and did no work. */
  readonly count: (inputs: readonly Input[]) => void;
  /** Returns the count of the input's exchange while the input must wait. */
  readonly holdOf: (input: Input) => ExchangeCount | undefined;
  /** Lets every exchange go on. */
  readonly release: () => void;
  readonly maxTurns: number;
};

export const contextIdOf = ({ id, hops }: Exchange): string => `${id}#${hops}`;

/** Each hold of an exchange lasts twice as long as the one before, starting at `holdMs`. */
export function createExchanges(store: Store, holdMs: number, maxTurns = DEFAULT_MAX_TURNS): Exchanges {
  const sent: [id: string, exchange: Exchange][] = [];
  const countOf = (id: string | undefined): ExchangeCount | undefined =>
    store.state.exchanges.find((count) => count.id === id);
  return {
    maxTurns,
    of: (item) => {
      if (isPerson(item.from.id)) return undefined;
      const named = exchangeIn(item);
      if (named !== undefined) return named;
      const question = sent.find(([sentId]) => sentId === answeredId(item))?.[1];
      return question && { ...question, hops: question.hops + 1 };
    },
    sent: (id, exchange) => void pushBounded(sent, [id, exchange], MAX_EXCHANGES),
    count: (inputs) => {
      const ids = inputs.flatMap(({ exchange }) => (exchange && exchange.hops >= FIRST_COUNTED_HOP ? exchange.id : []));
      for (const id of new Set(ids)) {
        const count = countOf(id) ?? { id, turns: 0, holds: 0, until: 0 };
        if (countOf(id) === undefined) pushBounded(store.state.exchanges, count, MAX_EXCHANGES);
        if (count.until > Date.now() || (count.turns += 1) < maxTurns) continue;
        const until = Date.now() + holdMs * 2 ** count.holds;
        Object.assign(count, { turns: 0, holds: count.holds + 1, until, isReported: undefined });
      }
      store.saveSoon();
    },
    holdOf: ({ exchange }) => {
      const count = exchange && countOf(exchange.id);
      return count !== undefined && count.until > Date.now() ? count : undefined;
    },
    release: () => {
      store.state.exchanges = [];
      store.saveSoon();
    },
  };
}

/** Returns the exchange of a message that follows from `causes`. Without one among them, it starts the exchange `id`. */
export function nextInExchange(causes: readonly Input[], id: string): Exchange {
  const [deepest] = causes.flatMap(({ exchange }) => exchange ?? []).toSorted((a, b) => b.hops - a.hops);
  return { id: deepest?.id ?? id, hops: (deepest?.hops ?? 0) + 1 };
}
