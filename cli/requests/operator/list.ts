/** `cotal task list`: every sender's requests, for the operator. */
import type { Command } from "commander";
import { ROLE_TOKEN } from "../../../shared/core/contract/grammar.ts";
import {
  REQUEST_ADMIN_LIMITS,
  type RequestEntry,
  type RequestFilter,
  isActorPattern,
} from "../../../shared/requests/contract/admin.ts";
import { REQUEST_LIMITS, RequestState } from "../../../shared/requests/contract/requests.ts";
import { UsageError, collectList, wholeNumber } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { ago } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { peerLabels } from "../../messaging/format-peers.ts";
import { addressesIn, formatSpan, noteOf, otherRequester, recipientOf } from "./describe.ts";
import { listRequests, withOperator } from "./connection.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";
import type { Names } from "../../../shared/identity/contract/people.ts";

type Options = Pick<RequestFilter, "role" | "agent" | "sender" | "requester" | "thread"> & {
  readonly status?: readonly string[];
  readonly since?: number;
  readonly olderThan?: number;
  readonly limit: number;
  readonly cursor?: number;
};

const DEFAULT_LIMIT = 50;
const MAX_LIMIT = 100_000;
const HEADER = ["id", "state", "sender", "to", "sent", "took", "note"];

export function addListCommand(task: Command): void {
  const command = task
    .command("list")
    .description("List every sender's requests, the most recently changed first. For the operator.")
    .addHelpText("after", examples("task list --status failed,expired --since 1h", "task list --role triage"))
    .option("--status <states>", `in any of these states: open, ${RequestState.options.join(", ")}`, collectList)
    .option("--role <role>", "sent to this role", parseRole)
    .option("--agent <actor>", "sent to this agent, or worked on by it", actorOption("--agent"))
    .option("--sender <actor>", "sent by this actor", actorOption("--sender"))
    .option("--requester <actor>", "sent by this person or actor, or on their behalf", parseRequester)
    .option("--thread <name>", "in a thread of this name, or an A2A context with this id", parseThread)
    .option("--since <time>", "sent within this time, such as 15m or 2d", lifetimeOption("--since"))
    .option("--older-than <time>", "sent longer ago than this", lifetimeOption("--older-than"))
    .option("--limit <n>", "the most requests to list", wholeNumber("--limit", 1, MAX_LIMIT), DEFAULT_LIMIT)
    .option("--cursor <n>", "continue an earlier list", wholeNumber("--cursor", 1, Number.MAX_SAFE_INTEGER));
  handle<Options>(command, list);
}

export function parseRole(text: string): string {
  if (ROLE_TOKEN.test(text)) return text;
  throw new UsageError(`--role takes a role's name, not ${JSON.stringify(text)}`);
}

function parseThread(text: string): string {
  if (text !== "" && text.length <= REQUEST_LIMITS.nameLength) return text;
  throw new UsageError(`--thread takes a name of 1 to ${REQUEST_LIMITS.nameLength} characters`);
}

/** The name of a person whom a publication has admitted can be any text, such as an email address. */
export function parseRequester(text: string): string {
  const name = text.replace(/^@/, "");
  if (name !== "" && name.length <= REQUEST_ADMIN_LIMITS.personLength) return name;
  throw new UsageError(`--requester takes a name or OWNER.ACTOR, not ${JSON.stringify(text)}`);
}

function actorOption(name: string): (text: string) => string {
  return (text) => {
    const actor = text.replace(/^@/, "");
    if (isActorPattern(actor)) return actor;
    throw new UsageError(`${name} takes an actor's name or OWNER.ACTOR, not ${JSON.stringify(text)}`);
  };
}

function parseStates(names: readonly string[]): RequestState[] {
  const states = names.flatMap((name): RequestState[] => {
    if (name === "open") return ["waiting", "working"];
    const state = RequestState.safeParse(name).data;
    if (state !== undefined) return [state];
    throw new UsageError(`${JSON.stringify(name)} is not a state`, {
      next: `use open, ${RequestState.options.join(", ")}`,
    });
  });
  if (states.length === 0) throw new UsageError("--status needs a state, such as failed");
  return [...new Set(states)];
}

async function list(invocation: Invocation<Options>): Promise<void> {
  const { options, out } = invocation;
  const { status, role, agent, sender, requester, thread, since, olderThan } = options;
  const now = Date.now();
  const filter: RequestFilter = {
    states: status && parseStates(status),
    role,
    agent,
    sender,
    requester,
    thread,
    createdAfter: since && now - since,
    createdBefore: olderThan && now - olderThan,
  };
  const [{ requests, cursor }, names] = await withOperator(invocation, (call) =>
    Promise.all([listRequests(call, filter, options), out.json ? {} : loadNames({ call })]),
  );
  for (const request of requests) out.item({ kind: "request-entry", ...request });
  out.lines(...(requests.length === 0 ? ["No requests match."] : tableOf(requests, now, names)));
  if (cursor !== undefined) out.item({ kind: "more", cursor }, `For older ones, add: --cursor ${cursor}`);
}

function tableOf(requests: readonly RequestEntry[], now: number, names: Names): string[] {
  const { label, footer } = peerLabels(requests.flatMap(addressesIn), undefined, names);
  const nameOf = (id: string): string => label({ id });
  const rows = requests.map((request) => {
    const { id, state, sender, createdAt, endedAt } = request;
    const took = endedAt === undefined ? "-" : formatSpan(endedAt - createdAt);
    const to = recipientOf(request, nameOf);
    const requester = otherRequester(request, nameOf);
    const forwarder = requester === undefined || request.requester === sender ? "" : `${nameOf(sender)} for `;
    const from = forwarder + oneLine(requester ?? nameOf(sender));
    return [id, state, from, to, ago(now, createdAt), took, oneLine(noteOf(request))];
  });
  return [...tableWithHeader(HEADER, rows), ...footer];
}
