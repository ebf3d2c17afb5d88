/**
 * Keeps a tracked request or a workflow's turn open while the peers that the agent asked for it have not replied. Such
 * work is a parent, and each question is its child.
 *
 * Invariants
 * 1. The final text of a turn ends its parent only if the model has read how each child ended. Only an explicit outcome,
 *    such as `cotal_yield`, ends it earlier.
 * 2. Each child's end reaches the model as an input, also if no reply comes. A parent holds no slot between its turns.
 * 3. Parents are stored before the tool call that adds a child returns, so they continue after a restart.
 */
import { setMaxListeners } from "node:events";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import type { TurnEnd } from "../drivers/driver.ts";
import { filesOfThread } from "../prompts/thread-files.ts";
import { handOver, isRequest, mayBeHandedOver, takesLateReplies } from "../work/waiting.ts";
import type { ToolUse, Work } from "../work/work.ts";
import type { InputQueue } from "../turns/queue.ts";
import { type Child, type Input, type Parent, type ReceivedFile, type Store, pushBounded } from "../store.ts";

type Context = Pick<RunnerContext, "transcript"> & {
  readonly session: Session;
  readonly store: Store;
  readonly queue: InputQueue;
};

/** Why a parent has ended. `answered` includes a question for its sender. */
export type ParentEnd = "answered" | "given-up";

const MAX_UNNEEDED = 2000;

const joinText = (earlier = "", later = ""): string =>
  later.includes(earlier) ? later : `${earlier}\n\n${later}`.trim();

const distinctFiles = (files: readonly ReceivedFile[]): ReceivedFile[] => [
  ...new Map(files.map((file) => [file.path, file])).values(),
];

export class Parents {
  readonly #context: Context;
  readonly #closings = new WeakMap<Parent, AbortController>();

  constructor(context: Context) {
    this.#context = context;
  }

  all(): readonly Parent[] {
    return this.#context.store.state.parents;
  }

  get(key: string | undefined): Parent | undefined {
    return this.all().find((parent) => parent.key === key);
  }

  /** The open parent that an input belongs to. A reply to a post or to thanks has no child, but names the request. */
  of({ key, replyFor, request }: Input): Parent | undefined {
    const hasSameRequest = (parent: Parent): boolean =>
      request !== undefined && parent.request?.id === request.id && parent.from === request.from;
    return this.get(replyFor?.parent ?? key) ?? this.all().find(hasSameRequest);
  }

  findChild(matches: (child: Child) => boolean): { readonly parent: Parent; readonly child: Child } | undefined {
    for (const parent of this.all()) {
      const child = parent.children.find(matches);
      if (child !== undefined) return { parent, child };
    }
    return undefined;
  }

  /**
   * Call before a child is sent. If the runner dies before `addChild`, the child's replies then start no turn. A repeated
   * turn that asks again gets the result from the delivery service.
   */
  expectChild(id: string): void {
    const { store } = this.#context;
    if (this.findChild((child) => child.id === id) !== undefined) return;
    pushBounded(store.state.unneededChildren, id, MAX_UNNEEDED);
    store.save();
  }

  /** Returns undefined if an earlier attempt at the turn has added this child. */
  addChild(work: Omit<Parent, "children">, child: Child): Parent | undefined {
    const { store } = this.#context;
    const parent = this.get(work.key) ?? { ...work, children: [] };
    if (parent.children.some(({ id }) => id === child.id)) return undefined;
    if (parent.children.push(child) === 1) store.state.parents.push(parent);
    store.state.unneededChildren = store.state.unneededChildren.filter((id) => id !== child.id);
    store.save();
    return parent;
  }

  /** Aborted when the parent is closed. */
  closingOf(parent: Parent): AbortSignal {
    const closing = this.#closings.get(parent) ?? new AbortController();
    this.#closings.set(parent, closing);
    setMaxListeners(0, closing.signal);
    return closing.signal;
  }

  repliesTo(key: string): Input[] {
    return this.#context.queue.all().filter(({ replyFor }) => replyFor?.parent === key);
  }

  /** The children whose ends, or further replies, the model has yet to read, apart from the inputs in `read`. */
  outstanding(key: string, read: readonly Input[]): Child[] {
    const isRead = (input: Input): boolean => read.some((each) => each.key === input.key);
    const unread = this.repliesTo(key).filter((input) => !isRead(input));
    const hasReplyIn = (inputs: readonly Input[], { id }: Child): boolean =>
      inputs.some(({ replyFor }) => replyFor?.child === id);
    const { children = [] } = this.get(key) ?? {};
    return children.filter((child) => hasReplyIn(unread, child) || (child.isAwaited && !hasReplyIn(read, child)));
  }

  /** The files that the work has received so far, and the earlier ones of its thread. */
  filesOf(work: Work, tools: ToolUse): ReceivedFile[] {
    const earlier = filesOfThread(this.#context.store, { thread: work.peers?.parent.thread, request: work.request });
    return distinctFiles([...this.#receivedBy(work, tools), ...earlier]);
  }

  #receivedBy({ key, received }: Work, tools: ToolUse): ReceivedFile[] {
    return distinctFiles([...(this.get(key)?.files ?? []), ...received, ...tools.files]);
  }

  /** Call when a turn has ended without an outcome. Returns whether a later turn continues its parent. */
  waitsAfter(work: Work, tools: ToolUse, read: readonly Input[], finalText: string): boolean {
    const [parent, outstanding] = [this.get(work.key), this.outstanding(work.key, read)];
    if (parent === undefined) return false;
    parent.files = this.#receivedBy(work, tools);
    for (const child of parent.children) child.isAwaited &&= outstanding.includes(child);
    if (outstanding.length === 0) return false;
    // Nothing shows whether such a turn gave the answer and thanked a peer, or asked that peer again.
    const mayHaveAnswered = outstanding.every(({ mayBeThanks, isAwaited }) => mayBeThanks || !isAwaited);
    parent.keptText = mayHaveAnswered ? joinText(parent.keptText, finalText) : undefined;
    parent.hasWaited = true;
    return true;
  }

  /** Call when a turn has ended. Returns true if its model saw only a reply, and not the work that the reply is for. */
  hasLostConversation(key: string, { isNewConversation }: TurnEnd): boolean {
    const parent = this.get(key);
    if (parent === undefined || isNewConversation === undefined) return false;
    const isLost = isNewConversation && parent.hasWaited === true && parent.isInConversation === true;
    parent.isInConversation = true;
    return isLost;
  }

  /** Puts the text that earlier turns have kept for the answer before that of the last turn, and before its outcome's note. */
  addKeptText(key: string, tools: ToolUse, end: TurnEnd): TurnEnd {
    const parent = this.get(key);
    const kept = parent?.keptText;
    if (parent === undefined || !kept) return end;
    parent.keptText = undefined;
    if (tools.outcome?.status === "done")
      tools.outcome = { ...tools.outcome, note: joinText(kept, tools.outcome.note) };
    const text = tools.outcome?.status === "done" && end.text === "" ? "" : joinText(kept, end.text);
    return { ...end, text, endedSilently: false };
  }

  /** Whether a reply is still to come, for a parent whose first turn has ended. */
  isWaiting(key: string): boolean {
    return this.get(key)?.hasWaited === true && this.outstanding(key, []).length > 0;
  }

  /** Cancels the children that nobody needs any more, and discards their unread replies. */
  close(key: string, end: ParentEnd): void {
    const { store, queue, transcript } = this.#context;
    const parent = this.get(key);
    if (parent === undefined) return;
    store.state.parents = store.state.parents.filter((other) => other !== parent);
    for (const child of parent.children) {
      const staysSent = end === "answered" && child.isMessage;
      if (child.isAwaited) void (staysSent ? handOver(this.#context, parent, child) : this.#abandon(parent, child));
      if (!staysSent || !takesLateReplies(parent)) pushBounded(store.state.unneededChildren, child.id, MAX_UNNEEDED);
      child.isAwaited = false;
    }
    this.#closings.get(parent)?.abort();
    const unread = this.repliesTo(key);
    for (const { from } of unread) transcript.add("runner", `Set aside the reply from ${from}: ${NOT_NEEDED}`);
    queue.finish(unread);
    store.saveSoon();
  }

  async #abandon(parent: Parent, child: Child): Promise<void> {
    if (!(await mayBeHandedOver(this.#context.session, parent, child))) await this.cancel(child);
  }

  /** Never rejects. If it fails, the child ends at its deadline or with its parent. */
  async cancel(child: Child): Promise<void> {
    const { session, transcript } = this.#context;
    try {
      if (isRequest(child)) await session.requests.get(child.id).cancel();
    } catch (thrown) {
      transcript.add("runner", `Cannot cancel its request ${child.id}: ${toCotalError(thrown).message}`);
    }
  }
}

export const NOT_NEEDED = "the work that it was asked for has ended";
