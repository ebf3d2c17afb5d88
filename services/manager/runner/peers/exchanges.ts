/**
 * Detects agents that keep messaging each other without doing any work.
 *
 * An exchange is all the messages that follow from one turn. Each carries the exchange's id and its distance from that
 * turn in a part, so the route does not matter: direct messages, channels and roles, among any number of agents. A
 * person's message, a workflow's turn and a turn that does work each start a new exchange.
 *
 * Unless a sender has chosen a `contextId`, that field repeats the two values as `ID#DISTANCE`, for programs that copy
 * only it into their replies. Any sender can choose a `contextId` of that form, such as
 * `support-tickets-of-europe#17`, so it is read only if it is known to come from a runner.
 */
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../../../shared/core/cache-limit.ts";
import { z } from "zod";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import { termsOf } from "../../../../shared/requests/client/work.ts";
import { AUTOMATIC_PART, EXCHANGE_PART } from "../../../../shared/messaging/contract/parts.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { isPost } from "../turns/queue.ts";
import { answeredId, contextIdOf, isPerson } from "../work/replies.ts";
import { traitsOf } from "../work/work.ts";
import { type Exchange, type ExchangeCount, type Input, type Request, type Store, pushBounded } from "../store.ts";

const DEFAULT_MAX_TURNS = 8;
/** A question and its answer are never a loop, however many an agent sends at once. */
const FIRST_COUNTED_HOP = 3;
const MAX_EXCHANGES = 128;
const MAX_KNOWN_IDS = 2000;
const EXCHANGE_CONTEXT = /^([\w-]{22,36})#(\d{1,9})$/;
const ExchangePart = z.object({ id: z.string().max(64), hops: z.int().min(1) });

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

/** Each hold of an exchange lasts twice as long as the one before, starting at `holdMs`. */
export function createExchanges(store: Store, holdMs: number, maxTurns = DEFAULT_MAX_TURNS): Exchanges {
  const sent: [id: string, exchange: Exchange][] = [];
  const countOf = (id: string | undefined): ExchangeCount | undefined =>
    store.state.exchanges.find((count) => count.id === id);
  const known = new LRUCache<string, true>(upToEntries(MAX_KNOWN_IDS));
  const inContext = ({ contextId = "", parts, replyTo }: InboxItem): Exchange | undefined => {
    const [, id, hops] = EXCHANGE_CONTEXT.exec(contextId) ?? [];
    if (id === undefined) return undefined;
    // The reply to a tracked request has that request's thread.
    const isFromRunner = parts.some(({ kind }) => kind === AUTOMATIC_PART) && requestIdOf(replyTo) === undefined;
    const hasTakenPart = known.has(id) || countOf(id) !== undefined;
    return isFromRunner || hasTakenPart ? { id, hops: Number(hops) } : undefined;
  };
  return {
    maxTurns,
    of: (item) => {
      if (isPerson(item.from.id) || termsOf(item) !== undefined) return undefined;
      const named =
        ExchangePart.safeParse(item.parts.find(({ kind }) => kind === EXCHANGE_PART)).data ?? inContext(item);
      if (named !== undefined) {
        known.set(named.id, true);
        return named;
      }
      const question = sent.find(([sentId]) => sentId === answeredId(item))?.[1];
      return question && { ...question, hops: question.hops + 1 };
    },
    sent: (id, exchange) => {
      pushBounded(sent, [id, exchange], MAX_EXCHANGES);
      known.set(exchange.id, true);
    },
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

/** The inputs of a turn without work that its messages follow from. Posts count only by themselves, and if no person wrote one. */
export function causesAmong(inputs: readonly Input[]): readonly Input[] {
  if (!inputs.every(isPost)) return inputs.filter((input) => !isPost(input));
  return inputs.some(({ from }) => isPerson(from)) ? [] : inputs;
}

/** Returns the exchange of a message that a turn sends now. Without one among its causes, the turn starts one. */
export function nextInExchange({ causes, key }: { readonly causes: readonly Input[]; readonly key: string }): Exchange {
  const [deepest] = causes.flatMap(({ exchange }) => exchange ?? []).toSorted((a, b) => b.hops - a.hops);
  return { id: deepest?.id ?? key, hops: (deepest?.hops ?? 0) + 1 };
}

/** Marks a request so that its answer is the message `exchange`, unless that answer cannot be part of a loop. */
export function continuing(exchange: Exchange, request: Request): Request {
  const isToPerson = isPerson(request.from) && request.channel === undefined;
  if (exchange.hops === 1 || isToPerson || traitsOf({ request }).isRecorded) return request;
  return { ...request, exchange, contextId: request.contextId ?? contextIdOf(exchange) };
}
