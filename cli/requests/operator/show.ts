/** `cotal task show`: draws a request as a tree on a timeline, for the operator. */
import type { Command } from "commander";
import type { CallEntry } from "../../../shared/requests/contract/admin.ts";
import { isOpenState } from "../../../shared/requests/contract/requests.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { indented, oneLine, table } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { peerLabels } from "../../messaging/format-peers.ts";
import {
  type NameOf,
  addressesIn,
  callsByRequest,
  describeCall,
  describeOmitted,
  describeUsage,
  formatSpan,
  otherRequester,
  recipientOf,
  remarkOf,
  titleOf,
} from "./describe.ts";
import { withOperator } from "./connection.ts";
import { type Axis, axisOf, barOf, guidesOf } from "./tree-layout.ts";
import type { RequestTree, TreeNode } from "./tree-shape.ts";
import { readTree } from "./tree.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";

const BAR_COLUMNS = 24;
const TITLE_COLUMNS = 40;
const FACT_INDENT = 12;
const CALL_INDENT = 16;
const COLOURS: Readonly<Record<string, Parameters<Output["style"]>[0]>> = {
  answered: "green",
  approved: "green",
  completed: "green",
  working: "cyan",
  running: "cyan",
  waiting: "yellow",
  "needs-input": "yellow",
  failed: "red",
  expired: "red",
  denied: "red",
};

export function addShowCommand(task: Command): void {
  const command = task
    .command("show <id>")
    .description(
      "Draw a request with its children, runs and approvals on a timeline. <id> can also name an A2A task or a run. For the operator.",
    )
    .addHelpText("after", examples("task show req_5f2c0d9e41b7a3c86e1d04f9"));
  handle<object>(command, show);
}

async function show(invocation: Invocation<object>, id = ""): Promise<void> {
  const { out } = invocation;
  const [tree, names] = await withOperator(invocation, (call) =>
    Promise.all([readTree(call, id), out.json ? {} : loadNames({ call })]),
  );
  const addresses = tree.nodes.flatMap(({ request, by }) => (request ? addressesIn(request) : (by ?? [])));
  const { label, footer } = peerLabels(addresses, undefined, names);
  const nameOf: NameOf = (address) => label({ id: address });
  out.item(
    { kind: "request-tree", ...tree },
    ...describe(tree, nameOf),
    "",
    ...draw(tree.nodes, nameOf, out),
    ...listCalls(tree, nameOf),
    ...tree.gaps.map((gap) => `Incomplete: ${oneLine(gap)}`),
    ...footer,
  );
}

function describe({ id, details }: RequestTree, nameOf: NameOf): string[] {
  if (details === undefined) return [`Run ${id}`];
  const { request, text, reply, usage } = details;
  const { state, sender, thread, contextId, createdAt, expiresAt, retryOf, retriedAs, erasedAt } = request;
  const hasAnswer = state === "answered" || state === "needs-input";
  const gone = erasedAt === undefined ? "(no longer stored)" : "(erased)";
  const facts = {
    from: nameOf(sender),
    for: otherRequester(request, nameOf),
    to: recipientOf(request, nameOf),
    thread: contextId ?? thread,
    sent: isoTimestamp(createdAt),
    expires: isOpenState(state) ? isoTimestamp(expiresAt) : undefined,
    erased: erasedAt === undefined ? undefined : isoTimestamp(erasedAt),
    "retry of": retryOf,
    retry: retriedAs,
    usage: describeUsage(usage),
    text: text ?? gone,
    [hasAnswer ? "reply" : "reason"]: reply ?? (hasAnswer || state === "failed" ? gone : undefined),
  };
  const lines = Object.entries(facts).flatMap(([name, value]) =>
    value === undefined ? [] : factLine(`  ${name}`, value, FACT_INDENT),
  );
  return [`Request ${id}: ${state}`, ...lines];
}

/** Further lines have a bar, so that a caller's text cannot pass for another fact. */
const factLine = (label: string, value: string, indent: number): string =>
  label.padEnd(indent) + indented(value, 0).replaceAll("\n", `\n${" ".repeat(indent - 2)}| `);

function listCalls(tree: RequestTree, nameOf: NameOf): string[] {
  const linesOfCall = (call: CallEntry): string[] => {
    const { name, facts, texts } = describeCall(call);
    const heading = oneLine(`${call.kind} ${name}: ${facts}`);
    return [`  ${heading}`, ...texts.map(([label, text]) => factLine(`    ${label}`, text, CALL_INDENT))];
  };
  const lines = callsByRequest(tree, nameOf).flatMap(({ id, title, calls }) => [
    "",
    `Calls of ${oneLine(title)} for ${id}`,
    ...calls.flatMap(linesOfCall),
  ]);
  const omitted = tree.details?.calls && describeOmitted(tree.details.calls.omitted);
  return omitted === undefined ? lines : [...lines, omitted];
}

function draw(nodes: readonly TreeNode[], nameOf: NameOf, { style }: Output): string[] {
  const axis = axisOf(nodes, Date.now());
  const guides = guidesOf(nodes);
  const rows = nodes.map((node, index) => {
    const { type, id = "", state, createdAt, endedAt = axis.now } = node;
    const colour = COLOURS[state] ?? "dim";
    const title = shorten(oneLine(`${type === "request" ? "" : `${type} `}${titleOf(node, nameOf)}`));
    return [
      linesOf(guides[index] ?? []) + title,
      style(colour, state),
      style(colour, barText(node, axis)),
      formatSpan(endedAt - createdAt),
      [id && style("dim", id), oneLine(remarkOf(node, nameOf))].filter(Boolean).join("  "),
    ];
  });
  const scale = `0${formatSpan(axis.spanMs).padStart(BAR_COLUMNS - 1)}`;
  return [...table([["", "state", scale, "took", ""], ...rows]), style("dim", "░ waiting  █ working")];
}

const shorten = (title: string): string =>
  title.length > TITLE_COLUMNS ? `${title.slice(0, TITLE_COLUMNS - 1).toWellFormed()}…` : title;

function linesOf(guides: readonly boolean[]): string {
  const lineAt = (continues: boolean, level: number): string => {
    if (level === guides.length - 1) return continues ? "├─ " : "└─ ";
    return continues ? "│  " : "   ";
  };
  return guides.map(lineAt).join("");
}

function barText(node: TreeNode, axis: Axis): string {
  const { created, started, ended } = barOf(node, axis);
  const from = Math.min(Math.floor(created * BAR_COLUMNS), BAR_COLUMNS - 1);
  const length = Math.max(1, Math.round(ended * BAR_COLUMNS) - from);
  const waited = started === ended && started > created ? length : Math.round((started - created) * BAR_COLUMNS);
  const waiting = "░".repeat(Math.min(waited, length));
  return (" ".repeat(from) + waiting.padEnd(length, "█")).padEnd(BAR_COLUMNS);
}
