/** The `agent-erase` command. It asks every manager that the space has had, because ended agents leave data too. */
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { AUTHORITIES, isInForce } from "../../../shared/identity/rows/authorities.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";
import type { AgentEraseAnswer, AgentEraseArgs, Remainder } from "../../../shared/spaces/contract/erasure.ts";
import { type EraseSelection, tagOf } from "../runner/erase/selection.ts";
import { messageKey } from "../runner/inbox/message-key.ts";
import { threadKeyOf } from "../runner/inbox/threads.ts";
import type { RoutingContext } from "./access.ts";
import { ALL_OWNERS } from "./fleet.ts";
import { relayedToken } from "../relayed-token.ts";

/** A program's output reaches its transcript a moment after its answer. */
const OUTPUT_DELAY_MS = 1000;

export async function eraseOnManagers(
  { fleet, state }: RoutingContext,
  args: AgentEraseArgs,
): Promise<AgentEraseAnswer> {
  const [registered, names, remotes] = await Promise.all([
    state.managers("with-stopped"),
    state.heldNames(),
    state.remotes(),
  ]);
  const withAgents = new Set(names.map(({ manager }) => manager));
  const remote = remotes.filter((row) => AUTHORITIES[row.family].agents !== "none" && isInForce(row, Date.now()));
  const only = [...new Set([...registered, ...withAgents, ...remote.map(({ instanceId }) => instanceId)])];
  const { answers, failures } = await fleet.gather("erase", selectionOf(args), { owner: ALL_OWNERS, only });
  const results = answers.map(({ result }) => result);
  const unreached = failures.map(({ manager: where, error }): Remainder => {
    // It may be gone for good, which must not keep every erasure unfinished.
    if (isCode(error, ErrorCode.Unavailable) && !withAgents.has(where)) {
      const message = `Manager ${where} is offline, and may have the transcripts of ended agents`;
      const next = "start it and erase again, or delete its data directory";
      return { kind: "former-manager", where, isUnfinished: false, message, next };
    }
    const message = `Manager ${where} has erased nothing, or not all: ${error.message}`;
    return { kind: "manager", where, isUnfinished: true, message, next: error.next ?? "run cotal doctor" };
  });
  const total = (field: keyof AgentEraseAnswer["removed"]): number =>
    results.reduce((sum, { removed }) => sum + removed[field], 0);
  return {
    agents: results.flatMap(({ agents }) => agents),
    approvals: answers.flatMap(({ manager, result: { approvals } }) =>
      remotes.some(({ instanceId }) => instanceId === manager)
        ? approvals.map((token) => relayedToken(manager, token))
        : approvals,
    ),
    removed: { transcriptEntries: total("transcriptEntries"), agentFiles: total("agentFiles") },
    remaining: [...results.flatMap(({ remaining }) => remaining), ...unreached],
  };
}

function selectionOf({ requests, senders }: AgentEraseArgs): EraseSelection {
  const ids = requests.flatMap(({ messageId }) => requestIdOf(messageId) ?? []);
  return {
    tags: [...senders, ...ids].map(tagOf),
    threads: [
      ...senders.map((sender) => threadKeyOf(sender, "")),
      ...requests.map(({ sender, conversation }) => threadKeyOf(sender, conversation)),
    ],
    keys: requests.flatMap(({ sender, messageId }) => [
      messageKey("dm", sender, messageId),
      messageKey("ask", sender, messageId),
    ]),
    periods: requests.flatMap(({ agents, startedAt, endedAt }) =>
      agents.map((agent) => ({ agent: tagOf(agent), from: startedAt, until: endedAt + OUTPUT_DELAY_MS })),
    ),
  };
}
