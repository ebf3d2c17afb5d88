/**
 * Adapts the common MCP tools to a managed agent: reads show only the senders that its persona's `acceptFrom` allows,
 * and sends are linked to the current turn.
 */
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { RESTART_MS } from "../../../../shared/endpoints/client/restart-wait.ts";
import { retryTransient } from "../../../../shared/endpoints/client/transient.ts";
import { EndpointName } from "../../../../shared/endpoints/contract/wire/names.ts";
import type { Agent, AgentPermissions } from "../../../../shared/mcp/tool.ts";
import { resolveRecipient } from "../../../../shared/messaging/client/publish/recipient.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { assertNotInterrupted, linkedRequests, sendToPeer } from "./ask-peers.ts";
import { receiveAnswersFiles } from "./files.ts";
import { linkedPost } from "./messages.ts";
import { type ToolHost, countWait } from "./tool-host.ts";
import { turnInbox } from "./turn-inbox.ts";

/** Their commands act for the agent as a whole. For example, `own-dms` returns the messages of all its senders. */
const AGENT_WIDE_ENDPOINTS: readonly string[] = [EndpointName.Delivery, EndpointName.Auth, EndpointName.Provisioner];
const WAIT_BY_ENDING = "end your turn now; the answer starts your next turn";

export function toolAgent(host: ToolHost, permissions: AgentPermissions): Agent {
  return {
    session: {
      ...host.session,
      ...filteredReads(host),
      ...linkedRequests(host),
      ...endpointCalls(host),
      send: linkedPost(host),
    },
    inbox: turnInbox(host),
    peers: {
      send: (to, text, replyTo) => sendToPeer(host, to, text, replyTo),
      waitMs: host.timings.peerWaitMs,
      afterWaiting: (id, waitedMs) => (countWait(host, id, waitedMs) ? WAIT_BY_ENDING : undefined),
      receiveFiles: async (answer) => [await receiveAnswersFiles(host, answer)],
    },
    permissions,
    resolveRecipient: (who) => resolveInTurn(host, who),
  };
}

async function resolveInTurn(host: ToolHost, who: string): Promise<string> {
  const turn = host.turn();
  // A model that gets an error may answer without its peer, so the lookup outlasts a restart of the delivery service.
  const recipient = await retryTransient(() => resolveRecipient(host.session, who), host.stopping, RESTART_MS);
  if (turn === undefined || host.turn() === turn) return dotForm(recipient);
  // The message would belong to no request, or to the next turn's. Neither a cancellation nor an erasure would reach it.
  host.transcript.add("runner", "Did not send a message, because its turn ended while the recipient was looked up");
  throw notExecuted(ErrorCode.Cancelled, "your turn has ended, so nothing was sent");
}

function filteredReads({ session, accepts }: ToolHost): Pick<Session, "history" | "roster"> {
  const isVisible = (id: string): boolean => id === session.me.id || accepts(id);
  return {
    history: async (...args) => (await session.history(...args)).filter(({ from }) => isVisible(from.id)),
    // Peers write their own name, role and activity, so the roster could also carry unwanted text to the model.
    roster: async () => (await session.roster()).filter(({ id }) => isVisible(id)),
  };
}

/** Makes the agent's calls part of its turn's work and trace, and keeps a thread from reading other threads through a command. */
function endpointCalls(host: ToolHost): Pick<Session, "call" | "submit" | "endpoints"> {
  const { session, launch, turn } = host;
  const traceparent = (): string | undefined => turn()?.trace.traceparent;
  const traced =
    <Result>(
      send: (endpoint: string, command: string, args: unknown, options: object) => Promise<Result>,
      closed: readonly string[],
    ) =>
    async (endpoint: string, command: string, args?: unknown, options?: object): Promise<Result> => {
      if (hasThreads(launch.persona) && closed.includes(endpoint)) {
        const message = `an agent with threads cannot call ${endpoint} ${command}, which could show it other threads`;
        throw notExecuted(ErrorCode.PermissionDenied, message, "use the other cotal tools");
      }
      // Without its turn, the call would count as the agent's own.
      if (closed.length > 0) assertNotInterrupted(host);
      return send(endpoint, command, args, {
        traceparent: traceparent(),
        madeFor: turn()?.work.details.madeFor,
        ...options,
      });
    };
  // Only the tools themselves use `call`. The model chooses the command of the other two. The manager's actions start
  // agents and turns, but its other commands include `logs`.
  return {
    call: traced(session.call, []),
    submit: traced(session.submit, AGENT_WIDE_ENDPOINTS),
    endpoints: {
      ...session.endpoints,
      call: traced(session.endpoints.call, [...AGENT_WIDE_ENDPOINTS, EndpointName.Manager]),
    },
  };
}
