/**
 * The inputs that the agent has not finished, in arrival order, and the choice of those for its next turn.
 *
 * Invariants
 * 1. An input stays queued during its turn. Unless it is a quiet post or a workflow turn, it is recorded as handled
 *    before it is acknowledged. An inbox with one replica can deliver even an acknowledged message again.
 * 2. A turn carries at most one request, reply or workflow turn, so its final text has one recipient.
 * 3. An input whose turn failed is retried alone, so that it cannot make others fail.
 */
import { EventEmitter } from "node:events";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import { OutageSuspects } from "./outage-suspects.ts";
import { linesOf } from "../prompts/message.ts";
import { isPerson } from "../work/replies.ts";
import { traitsOf } from "../work/work.ts";
import { type Input, type Store, pushBounded } from "../store.ts";

/** Acknowledges or returns the broker's delivery of an input. */
export type Acknowledger = Pick<InboxItem, "ack" | "nak">;

const MAX_HANDLED = 512;
const MAX_POSTS_PER_TURN = 50;
const MAX_POSTS_LENGTH = 32 * 1024;
const MAX_SAVED_LENGTH = 256 * 1024;
/** A model agent saves every request that it works on. Further ones stay unacknowledged at the broker. */
const MAX_SAVED_LENGTH_IF_RESUMABLE = 16 * 2 ** 20;

/** A `quiet-post` is from one of the persona's `quiet` channels. It is included in a turn, but never starts one. */
export const isPost = ({ kind }: Input): boolean => kind === "post" || kind === "quiet-post";

/** Whether a person has addressed the agent. A workflow turn does not count, because nobody may be watching. */
export const isFromPerson = (input: Input): boolean =>
  !isPost(input) && traitsOf(input).isFromInbox && isPerson(input.from);

/** Returns the leading inputs whose text fits in `maxLength`, but at least one. */
export function fitting(inputs: readonly Input[], maxLength: number): Input[] {
  let length = 0;
  return inputs.filter(({ message }, index) => {
    for (const line of linesOf(message)) length += line.length;
    return index === 0 || length <= maxLength;
  });
}

export class InputQueue extends EventEmitter<{ added: [] }> {
  readonly suspects = new OutageSuspects();
  readonly #store: Store;
  readonly #entries = new Map<string, { input: Input; acknowledger: Acknowledger | undefined; at: number }>();

  readonly #isResumable: boolean;
  readonly #toAdopt: Input[] = [];

  /** `isResumable` says that a repeated turn continues from stored steps. */
  constructor(store: Store, isResumable = false) {
    super();
    this.#store = store;
    this.#isResumable = isResumable;
  }

  all(): Input[] {
    return Array.from(this.#entries.values(), ({ input }) => input);
  }

  /** Returns true for a redelivery. A queued input gets the new acknowledger, and a handled one is acknowledged again. */
  mergeRedelivery(key: string, acknowledger: Acknowledger): boolean {
    const entry = this.#entries.get(key);
    const { handled, handledPosts } = this.#store.state;
    if (entry !== undefined) entry.acknowledger = acknowledger;
    else if (handled.includes(key) || handledPosts.includes(key)) acknowledger.ack();
    else return false;
    return true;
  }

  /** Replaces an input with the same key, in its place. */
  add(input: Input, acknowledger?: Acknowledger): void {
    this.#entries.set(input.key, { input, acknowledger, at: Date.now() });
    if (!isPost(input)) this.#recordUnread();
    this.emit("added");
  }

  finish(inputs: readonly Input[]): void {
    const acknowledgers = inputs.map(({ key }) => this.#entries.get(key)?.acknowledger);
    for (const input of inputs) {
      const wasQueued = this.#entries.delete(input.key);
      if (wasQueued && input.kind === "quiet-post") this.#store.state.omittedPosts = undefined;
      this.setFailures(input, undefined);
      this.suspects.remove(input.key);
      // A resumable request can come back from another holder. If it has ended instead, `begin` says so.
      const mayReturn = this.#isResumable && traitsOf(input).isRecorded;
      if (traitsOf(input).isFromInbox && !isPost(input) && !mayReturn)
        pushBounded(this.#store.state.handled, input.key, MAX_HANDLED);
      if (input.kind === "post") pushBounded(this.#store.state.handledPosts, input.key, MAX_HANDLED);
    }
    this.#recordUnread();
    if (inputs.some(({ kind }) => kind !== "quiet-post")) this.#store.saveThen(() => acknowledge(acknowledgers));
    else acknowledge(acknowledgers);
  }

  /** Finishes a quiet post unread. The next prompt with such posts says how many are missing. */
  omit(post: Input): void {
    const { omittedPosts = 0 } = this.#store.state;
    this.finish([post]);
    this.#store.state.omittedPosts = omittedPosts + 1;
  }

  /** Finishes a message that the model has read in another way, whether or not it has arrived. */
  markRead(key: string): void {
    const input = this.#entries.get(key)?.input;
    if (input === undefined) pushBounded(this.#store.state.handled, key, MAX_HANDLED);
    else this.finish([input]);
  }

  /** Takes requests from the broker for good, so that others can be fetched while they wait. Only saved ones are taken. */
  adopt(...inputs: Input[]): void {
    const entries = inputs.flatMap(({ key }) => this.#entries.get(key) ?? []);
    const before = entries.map(({ input }) => input);
    for (const entry of entries) entry.input = { ...entry.input, kind: "request" };
    if (!this.#recordUnread()) {
      entries.forEach((entry, index) => (entry.input = before[index] ?? entry.input));
      this.#recordUnread();
      return;
    }
    const acknowledgers = entries.map(({ acknowledger }) => acknowledger);
    if (entries.length > 0) this.#store.saveThen(() => acknowledge(acknowledgers));
    for (const entry of entries) entry.acknowledger = undefined;
  }

  /** Requests that start together share one write. */
  adoptSoon(input: Input): void {
    if (this.#toAdopt.push(input) > 1) return;
    setImmediate(() => {
      const queued = this.#toAdopt.splice(0).filter(({ key }) => this.#entries.has(key));
      if (queued.length > 0) this.adopt(...queued);
    });
  }

  /** Returns inputs to the broker, which delivers them again after `delayMs`. */
  release(inputs: readonly Input[], delayMs = 0): void {
    for (const { key } of inputs) {
      this.#entries.get(key)?.acknowledger?.nak(delayMs);
      this.#entries.delete(key);
    }
  }

  /** The input's failure count. Undefined if it was never part of a failed turn. */
  failures(input: Input): number | undefined {
    return this.#store.state.failures.find(([key]) => key === input.key)?.[1];
  }

  setFailures(input: Input, count: number | undefined): void {
    const { state } = this.#store;
    state.failures = state.failures.filter(([key]) => key !== input.key);
    if (count !== undefined) pushBounded(state.failures, [input.key, count], MAX_HANDLED);
    this.#store.saveSoon();
  }

  /** Returns the first input that could start a turn, and has not failed in a turn of its own. */
  untried(isHeld: (input: Input) => boolean): Input | undefined {
    return this.all().find(
      (input) => input.kind !== "quiet-post" && !isHeld(input) && (this.failures(input) ?? 0) === 0,
    );
  }

  /**
   * Returns the next turn's inputs, with posts last, and when that turn is due. People's messages come first, and posts
   * alone wait `batchMs`. An input that `isHeld` starts no turn.
   */
  next(
    batchMs: number,
    isHeld: (input: Input) => boolean,
    isConversationFree: (input: Input) => boolean = () => true,
  ): { readonly inputs: Input[]; readonly dueAt: number } | undefined {
    const all = this.all().filter(isConversationFree);
    const person = all.find(isFromPerson);
    const ready = person === undefined ? all.filter((input) => !isHeld(input)) : [person];
    const failed = ready.find((input) => this.failures(input) !== undefined);
    if (failed !== undefined) return { inputs: [failed], dueAt: 0 };
    const untried = all.filter((input) => isPost(input) && this.failures(input) === undefined);
    const postsFor = ({ thread }: Input): Input[] => {
      // A turn has the thread of its first input.
      const posts = untried
        .map((post) =>
          post.kind === "quiet-post" && thread !== undefined ? { ...post, thread: post.thread ?? thread } : post,
        )
        .filter((post) => post.thread === thread);
      return fitting(posts.slice(0, MAX_POSTS_PER_TURN), MAX_POSTS_LENGTH);
    };
    const addressed = ready.find((input) => !isPost(input));
    if (addressed !== undefined) {
      const isForPosts = addressed.thread === undefined || addressed.request?.channel !== undefined;
      // Posts must not be discarded with a request that its sender cancels.
      const posts = isForPosts && traitsOf(addressed).mayShareTurn ? postsFor(addressed) : [];
      return { inputs: [addressed, ...posts], dueAt: 0 };
    }
    const oldest = [...this.#entries.values()].find(
      ({ input }) => input.kind === "post" && !isHeld(input) && isConversationFree(input),
    );
    return oldest === undefined ? undefined : { inputs: postsFor(oldest.input), dueAt: oldest.at + batchMs };
  }

  /**
   * Saves unfinished requests and replies for the next runner. Role requests are left out because another holder may
   * get them, and workflow turns because the manager sends them again.
   * Returns false if some do not fit.
   */
  #recordUnread(): boolean {
    const own = this.all().filter(({ kind }) => kind === "request" || kind === "reply");
    this.#store.state.unread = fitting(own, this.#isResumable ? MAX_SAVED_LENGTH_IF_RESUMABLE : MAX_SAVED_LENGTH);
    this.#store.saveSoon();
    return this.#store.state.unread.length === own.length;
  }
}

function acknowledge(acknowledgers: readonly (Acknowledger | undefined)[]): void {
  for (const acknowledger of acknowledgers) acknowledger?.ack();
}
