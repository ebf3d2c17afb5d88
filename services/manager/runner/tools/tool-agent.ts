/**
 * Adapts the common MCP tools to a managed agent: reads show only the senders that its persona's `acceptFrom` allows,
 * and sends are linked to the current turn.
 */
import { once } from "node:events";
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import { type MessageOptions, extractMentions } from "../../../../shared/messaging/client/publish/compose.ts";
import { resolveRecipient } from "../../../../shared/messaging/client/publish/recipient.ts";
import type { Sent, Session } from "../../../../shared/sdk/session/types.ts";
import { MAX_RESULT_BYTES } from "../../../../shared/mcp/format.ts";
import type { BatchInbox } from "../../../../shared/mcp/inbox.ts";
import type { Agent, AgentPermissions } from "../../../../shared/mcp/tool.ts";
import { concreteChannel } from "../../../../shared/core/contract/channels.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { namesPeer } from "../../../../shared/core/contract/agent-names.ts";
import type { SentRequest } from "../../../../shared/messaging/client/requests/types.ts";
import { notAcceptedError } from "../../../../shared/messaging/contract/accept-from.ts";
import { text } from "../../../../shared/messaging/contract/parts.ts";
import type { RequestStatus } from "../../../../shared/messaging/contract/request-status.ts";
import { REQUEST_ID, isOpenState } from "../../../../shared/messaging/contract/requests.ts";
import { messageKey } from "../turns/intake.ts";
import { stateParts } from "../turns/replies.ts";
import { rememberThread } from "../turns/threads.ts";
import { contextIdOf } from "../turns/exchanges.ts";
import { fitting, isPost } from "../turns/queue.ts";
import { type Input, type Request, pushBounded } from "../turns/store.ts";
import type { Turn, TurnContext } from "../turns/turn.ts";

export type ToolHost = TurnContext & { readonly thread: string | undefined; readonly turn: () => Turn | undefined };

type Send<Result = Sent> = (options: MessageOptions) => Promise<Result>;

const MAX_DELEGATIONS = 128;

export function toolAgent(host: ToolHost, permissions: AgentPermissions): Agent {
  return {
    session: {
      ...host.session,
      ...filteredReads(host),
      ...linkedSends(host),
      ...linkedRequests(host),
      ...tracedCalls(host),
    },
    inbox: turnInbox(host),
    permissions,
    resolveRecipient: async (who) => dotForm(await resolveRecipient(host.session, who)),
  };
}

function filteredReads({ session, accepts }: ToolHost): Pick<Session, "history" | "roster"> {
  const isVisible = (id: string): boolean => id === session.me.id || accepts(id);
  return {
    history: async (...args) => (await session.history(...args)).filter(({ from }) => isVisible(from.id)),
    // Peers write their own name, role and activity, so the roster could also carry unwanted text to the model.
    roster: async () => (await session.roster()).filter(({ id }) => isVisible(id)),
  };
}

/** Makes the agent's calls part of the current workflow turn's trace. */
function tracedCalls({ session, workflows, turn }: ToolHost): Pick<Session, "call" | "submit" | "endpoints"> {
  const traced =
    <Result>(send: (endpoint: string, command: string, args: unknown, options: object) => Result) =>
    (endpoint: string, command: string, args?: unknown, options?: object): Result =>
      send(endpoint, command, args, { traceparent: workflows.get(turn()?.key ?? "")?.traceparent, ...options });
  return {
    call: traced(session.call),
    submit: traced(session.submit),
    endpoints: { ...session.endpoints, call: traced(session.endpoints.call) },
  };
}

/**
 * Links each send to the request that the turn is handling. A message to the requester counts as the answer. Any other
 * is recorded as a question on the requester's behalf, so that the turn which reads its reply can answer the requester.
 */
function linkedSends(host: ToolHost): Pick<Session, "send" | "dm" | "ask"> {
  const { session } = host;
  return {
    dm: (to, content, options = {}) => {
      const turn = host.turn();
      if (turn?.request?.from !== to) return askPeer(host, (linked) => session.dm(to, content, linked), options, to);
      // Only the end of the turn ends a tracked request.
      const progress = stateParts(turn.request, "working");
      const marked = progress.length > 0 && typeof content === "string" ? [text(content), ...progress] : content;
      return sendAnswer(turn, turn.request, content, (linked) => session.dm(to, marked, linked), options);
    },
    ask: (role, content, options = {}) => askPeer(host, (linked) => session.ask(role, content, linked), options),
    send: (channel, content, options = {}) => {
      const send: Send = (linked) => session.send(channel, content, linked);
      const turn = host.turn();
      if (turn?.request?.channel !== concreteChannel(channel)) return sendQuestion(host, send, options);
      const { name } = turn.request;
      const mentions = options.mentions ?? (typeof content === "string" ? extractMentions(content) : []);
      const asksAnother = options.replyTo !== turn.request.id && mentions.some((other) => !namesPeer(other, name));
      return asksAnother ? sendQuestion(host, send, options) : sendAnswer(turn, turn.request, content, send, options);
    },
  };
}

async function sendAnswer(
  turn: Turn,
  request: Request,
  content: unknown,
  send: Send,
  options: MessageOptions,
): Promise<Sent> {
  const { contextId } = turn.replyTo(request);
  const sent = await send({ ...options, replyTo: request.id, ...(contextId !== undefined && { contextId }) });
  turn.hasSent = true;
  turn.answer = { content, at: performance.now() };
  return sent;
}

/** An answer that the model has read as a tool's result starts no turn. A later one does. */
function linkedRequests(host: ToolHost): Pick<Session, "request" | "requests"> {
  const { session, queue, accepts } = host;
  const markRead = (status: RequestStatus): RequestStatus => {
    if (!isOpenState(status.state)) host.turn()?.awaited.delete(status.id);
    if (status.agent === undefined || status.replyId === undefined) return status;
    if (!accepts(status.agent)) throw notAcceptedError(session.me.name, status.agent);
    queue.markRead(messageKey("dm", status.agent, status.replyId));
    return status;
  };
  const link = (request: SentRequest): SentRequest => ({
    ...request,
    status: () => request.status().then(markRead),
    result: (options) => request.result(options).then(markRead),
    cancel: () => request.cancel().then(markRead),
  });
  return {
    request: (to, content, options = {}) => {
      // Two of this agent's conversations must not share one at the peer, even if the model gives them one name.
      const own = host.turn()?.thread ?? host.thread;
      const needsPrefix = own !== undefined && options.thread !== undefined && !isOwnThreadName(options.thread, own);
      const thread = needsPrefix ? `${own}/${options.thread}` : options.thread;
      return askPeer(host, () => session.request(to, content, { ...options, thread }), {}).then(link);
    },
    requests: { ...session.requests, get: (id) => link(session.requests.get(id)) },
  };
}

const isOwnThreadName = (name: string, own: string): boolean => REQUEST_ID.test(name) || name.startsWith(`${own}/`);

async function askPeer<Result extends { readonly id: string }>(
  host: ToolHost,
  send: Send<Result>,
  options: MessageOptions,
  to?: string,
): Promise<Result> {
  const turn = host.turn();
  const sent = await sendQuestion(host, send, options, to);
  turn?.awaited.add(sent.id);
  return sent;
}

function sendQuestion<Result extends { readonly id: string }>(
  host: ToolHost,
  send: Send<Result>,
  options: MessageOptions,
  to?: string,
): Promise<Result> {
  const { store, sending, exchanges } = host;
  const turn = host.turn();
  if (turn === undefined) return send(options);
  const { request } = turn;
  // Models copy the request's id into `replyTo`. Remove it, or the peer would mistake the question for a reply.
  const { replyTo, ...withoutReplyTo } = options;
  const exchange = turn.nextInExchange();
  const recorded = send({
    ...(replyTo === request?.id ? withoutReplyTo : options),
    contextId: contextIdOf(exchange),
  }).then((sent) => {
    turn.hasSent = true;
    exchanges.sent(sent.id, exchange);
    if (hasThreads(host.launch.persona)) rememberThread(store, sent.id, turn.thread);
    if (request === undefined) return sent;
    turn.hasAskedPeer = true;
    // A message without `replyTo` does not show which thread it is for.
    const unmarkedFrom = hasThreads(host.launch.persona) ? undefined : to;
    pushBounded(store.state.delegations, { id: sent.id, to: unmarkedFrom, at: Date.now(), request }, MAX_DELEGATIONS);
    store.save();
    return sent;
  });
  sending.add(recorded);
  return recorded.finally(() => sending.delete(recorded));
}

/**
 * Lets the model read replies and posts during a turn. They are acknowledged when the turn ends. New requests are not
 * returned, because each gets its own turn.
 */
function turnInbox(host: ToolHost): BatchInbox {
  const { queue } = host;
  const readable = (turn: Turn | undefined): Input[] =>
    queue.all().filter((input) => {
      const isOwnReply =
        input.kind === "reply" && (input.request === undefined || input.request.id === turn?.request?.id);
      const isOwnThread = input.thread === (turn === undefined ? host.thread : turn.thread);
      return (isPost(input) || isOwnReply) && isOwnThread && turn?.inputs.includes(input) !== true;
    });
  return {
    read: async (limit, waitMs, signal) => {
      const turn = host.turn();
      const deadline = performance.now() + waitMs;
      while (readable(turn).length === 0 && !signal.aborted && performance.now() < deadline) {
        const waited = new AbortController();
        await waitAtMost(once(queue, "added", { signal: waited.signal }), deadline - performance.now());
        waited.abort();
      }
      const available = host.turn() === turn ? readable(turn) : [];
      const inputs = fitting(available.slice(0, limit), MAX_RESULT_BYTES);
      return {
        lines: inputs.flatMap(({ lines }) => lines),
        more: available.length > inputs.length,
        settle: (delivered) => {
          if (turn === undefined) return delivered ? queue.finish(inputs) : undefined;
          turn.inputs = delivered
            ? [...turn.inputs, ...inputs]
            : turn.inputs.filter((input) => !inputs.includes(input));
          // What the model told the requester before it read this reply was not yet the answer.
          if (inputs.some(({ request }) => request !== undefined)) {
            turn.answer = undefined;
            turn.hasAskedPeer = false;
            turn.awaited.clear();
          }
        },
      };
    },
    buffered: () => readable(host.turn()).length,
    release: () => queue.release(queue.all()),
  };
}
