/**
 * Sends the model's questions to its peers. In a turn for a tracked request or a workflow, each question is a request
 * and a child of that work. See `../peers/parents.ts`.
 */
import { isCode } from "../../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { SentByTool } from "../../../../shared/mcp/tool.ts";
import type { Content } from "../../../../shared/messaging/client/publish/compose.ts";
import { type ChildKeys, createChildKeys } from "../../../../shared/requests/client/child-keys.ts";
import { destinationOf } from "../../../../shared/requests/client/files.ts";
import type { RequestOptions, SentRequest } from "../../../../shared/requests/client/types.ts";
import { notAcceptedError } from "../../../../shared/messaging/contract/accept-from.ts";
import type { RequestStatus } from "../../../../shared/requests/contract/status.ts";
import {
  INHERITED_THREAD,
  REQUEST_ID,
  type RequestTarget,
  isOpenState,
  requestIdFor,
} from "../../../../shared/requests/contract/requests.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { followChild, noteReply, noticeKey } from "../peers/child-replies.ts";
import { messageKey } from "../inbox/message-key.ts";
import type { Child } from "../store.ts";
import { nextInExchange } from "../peers/exchanges.ts";
import type { Turn } from "../turns/turn.ts";
import { addDelegation, noteQuestion, sendMessage, whileSending } from "./messages.ts";
import type { ToolHost } from "./tool-host.ts";

type Question = Pick<Child, "to" | "isMessage" | "mayBeThanks">;

const Advice = {
  Awaited:
    "to wait for the reply, end your turn; if you need none, call cotal_yield with done, or cotal_answer, when you answer",
  Reply: "this is a reply, so nobody waits for an answer to it; to ask, call cotal_request",
  NotAwaited: "your work does not wait for a reply to this; if you need an answer, call cotal_request",
} as const;

const childKeys = new WeakMap<Turn, ChildKeys>();

/** Implements `cotal_dm` and `cotal_anycast`. */
export async function sendToPeer(
  host: ToolHost,
  to: RequestTarget,
  text: string,
  replyTo?: string,
): Promise<SentByTool> {
  const turn = host.turn();
  assertNotInterrupted(host);
  const rules = turn?.work.peers;
  const peer = "agent" in to ? to.agent : undefined;
  const isToRequester = peer !== undefined && rules?.isRequester(peer) === true;
  if (turn === undefined || rules === undefined || isToRequester) return sendMessage(host, to, text, replyTo);
  if (!rules.waitsForMessages) return { ...(await sendMessage(host, to, text, replyTo)), next: Advice.NotAwaited };

  const { children = [] } = host.parents.get(turn.work.key) ?? {};
  if (isReply(turn, children, peer, replyTo))
    return { ...(await sendMessage(host, to, text, replyTo)), next: Advice.Reply };
  const isRead = ({ id, isAwaited }: Child): boolean =>
    !isAwaited || turn.inputs.some(({ replyFor }) => replyFor?.child === id);
  const lastReply = children.findLast(
    (child) => peer !== undefined && child.reply?.from === peer && isRead(child),
  )?.reply;
  const question = { to, isMessage: true, mayBeThanks: lastReply?.needsInput === false };
  try {
    const destination = destinationOf(to);
    const [{ id }, audience] = await Promise.all([
      sendRequest(host, question, text, {}),
      host.session.audience(destination),
    ]);
    return { id, kind: destination.kind, audience, next: Advice.Awaited };
  } catch (thrown) {
    // A credential with a very large grant has no room for the right to send requests.
    if (!isCode(thrown, ErrorCode.PermissionDenied)) throw thrown;
    return whileSending(host, async () => {
      const sent = await sendMessage(host, to, text);
      addChild(host, turn, sent.id, question);
      return { ...sent, next: Advice.Awaited };
    });
  }
}

/** A model does not stop at once, and must start nothing more for work that has been cancelled. */
export function assertNotInterrupted({ turn, stopping, wasJustInterrupted }: ToolHost): void {
  // Without its turn, a message would belong to no request, so neither a cancellation nor an erasure would reach it.
  if (stopping.aborted || (turn()?.isInterrupted ?? wasJustInterrupted()))
    throw notExecuted(ErrorCode.Cancelled, "your turn has been interrupted", "end it");
}

/** Models also copy the id of their own request, or of another peer's reply, into the `replyTo` of a question. */
function isReply(
  turn: Turn,
  children: readonly Child[],
  peer: string | undefined,
  replyTo: string | undefined,
): boolean {
  if (replyTo === undefined || replyTo === turn.work.request?.id) return false;
  const { reply } = children.find((child) => child.reply?.id === replyTo || child.id === replyTo) ?? {};
  // The answer to a peer's question lets that peer continue, so its result is still to come.
  return reply === undefined || (reply.from === peer && !reply.needsInput);
}

/** Implements `cotal_request`. */
export function linkedRequests(host: ToolHost): Pick<Session, "request" | "requests"> {
  const { session } = host;
  return {
    request: async (to, content, options = {}) => {
      const turn = host.turn();
      // Two of this agent's conversations must not share one at the peer, even if the model gives them one name.
      const own = turn?.thread ?? host.thread;
      const needsPrefix = own !== undefined && options.thread !== undefined && !isOwnThreadName(options.thread, own);
      const thread = needsPrefix ? `${own}/${options.thread}` : options.thread;
      const question = { to, isMessage: false, mayBeThanks: false };
      return markingRead(host, turn, await sendRequest(host, question, content, { ...options, thread }));
    },
    requests: { ...session.requests, get: (id) => markingRead(host, host.turn(), session.requests.get(id)) },
  };
}

const isOwnThreadName = (name: string, own: string): boolean =>
  REQUEST_ID.test(name) || INHERITED_THREAD.test(name) || name.startsWith(`${own}/`);

function sendRequest(
  host: ToolHost,
  question: Question,
  content: Content,
  options: RequestOptions,
): Promise<SentRequest> {
  const turn = host.turn();
  assertNotInterrupted(host);
  if (turn === undefined) return host.session.request(question.to, content, options);
  return whileSending(host, async () => {
    const inherited = childOptions(turn, question, content, options);
    if (inherited !== undefined)
      host.parents.expectChild(requestIdFor(host.session.me.principal, inherited.idempotencyKey));
    const { madeFor } = turn.work.details;
    const sent = await host.session.request(question.to, content, { ...turn.trace, ...options, madeFor, ...inherited });
    host.exchanges.sent(sent.id, nextInExchange(turn));
    noteQuestion(host, turn, sent.id);
    if (inherited === undefined) addDelegation(host, turn, sent.id);
    else addChild(host, turn, sent.id, question, sent);
    return sent;
  });
}

/** Returns undefined unless the turn's work waits for its peers. */
function childOptions(
  turn: Turn,
  question: Question,
  content: Content,
  options: RequestOptions,
): (RequestOptions & { readonly idempotencyKey: string }) | undefined {
  const rules = turn.work.peers;
  if (rules === undefined) return undefined;
  const keyOf = childKeys.get(turn) ?? createChildKeys(turn.key);
  childKeys.set(turn, keyOf);
  const idempotencyKey = keyOf(question.to, content, options);
  return { ...rules.childOptions(question, options), idempotencyKey };
}

function addChild(host: ToolHost, turn: Turn, id: string, question: Question, sent?: SentRequest): void {
  const child = { ...question, id, at: Date.now(), isAwaited: true };
  const work = turn.work.peers?.parent;
  // The workflow has cancelled its turn while the question was being sent.
  if (work === undefined) return void host.parents.cancel(child);
  const parent = host.parents.addChild(work, child);
  if (parent !== undefined) void followChild(host, parent, child, sent);
}

/** An answer that the model has read as a tool's result starts no turn. A later one does. */
function markingRead(host: ToolHost, turn: Turn | undefined, request: SentRequest): SentRequest {
  const { session, queue, parents, accepts } = host;
  const markRead = (status: RequestStatus): RequestStatus => {
    const { id, state, agent, replyId } = status;
    if (isOpenState(state)) return status;
    const { parent, child } = parents.findChild((each) => each.id === id) ?? {};
    const isUsed = parent === undefined || (parent.key === turn?.work.key && turn.isListening);
    const keys = [
      ...(child === undefined ? [] : [noticeKey(child)]),
      ...(agent && replyId ? [messageKey("dm", agent, replyId)] : []),
    ];
    if (child !== undefined) noteReply(child, status);
    if (isUsed) {
      if (child !== undefined) child.isAwaited = false;
      // A turn's own input must stay queued until the turn has ended.
      for (const key of keys) if (turn?.inputs.some((input) => input.key === key) !== true) queue.markRead(key);
    }
    if (agent !== undefined && replyId !== undefined && !accepts(agent)) throw notAcceptedError(session.me.name, agent);
    return status;
  };
  return {
    ...request,
    status: () => request.status().then(markRead),
    result: (options) => (turn?.wait(request.result(options)) ?? request.result(options)).then(markRead),
    cancel: () => request.cancel().then(markRead),
  };
}
