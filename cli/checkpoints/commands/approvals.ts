/** `cotal approvals`, `approve` and `deny`: list and answer the checkpoints that wait for a person. */
import type { Command } from "commander";
import { type Subject, describeSubject } from "../../../shared/workflows/contract/subject.ts";
import { createSubjectFinder } from "../subjects.ts";
import { type Approval, type Approvals, approvalsOf, choicesOf } from "../../../shared/checkpoints/client/approvals.ts";
import { chosen, listChoices } from "../../../shared/checkpoints/contract/choices.ts";
import { answerBy, hasDeadline } from "../../../shared/checkpoints/contract/deadline.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { withSession } from "../../core/connection/session.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { colourDiff } from "../../core/output/diff.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { indented, oneLine } from "../../core/output/text.ts";
import { formatAge, withIsoTimestamps } from "../../core/output/time.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";
import { type Invocation, handle } from "../../program.ts";
import { namesFor } from "../../../shared/messaging/client/presence/people.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { HeldCall } from "../../../shared/checkpoints/contract/held-call.ts";
import { type Names, addressLabel } from "../../../shared/identity/contract/people.ts";
import { forWhom } from "../../../shared/checkpoints/contract/for-whom.ts";

type AnswerOptions = {
  readonly value?: string;
  readonly note?: string;
  readonly always?: boolean;
  readonly choice?: string;
};

export function registerApprovals(program: Command): void {
  const command = program
    .command("approvals [id]")
    .description("List the approvals for which agents, workflows and endpoints wait, or show one.")
    .addHelpText("after", examples("approvals", "approvals 3f9c01ab77e2 --json"));
  handle<object>(command, list);
}

export function registerApprove(program: Command): void {
  const command = program
    .command("approve <id>")
    .description("Answer yes to an approval that cotal approvals lists. Only the first answer counts.")
    .addHelpText("after", examples("approve 3f9c01ab77e2", `approve 3f9c01ab77e2 --value '{"replicas":2}'`))
    .option("--value <json>", "the answer, if the approval has a schema: JSON, @FILE, or - for standard input")
    .option("--choice <text>", "the answer, if the approval has choices (default: the first)")
    .option("--always", "also allow this agent to run exactly this command from now on")
    .option("--note <text>", "a comment to store with the answer");
  handle<AnswerOptions>(command, (invocation, id) => answer(invocation, "approve", id));
}

export function registerDeny(program: Command): void {
  const command = program
    .command("deny <id>")
    .description("Answer no to an approval that cotal approvals lists. Only the first answer counts.")
    .addHelpText("after", examples("deny 3f9c01ab77e2 --note 'wait for the review'"))
    .option("--note <text>", "a reason to store with the answer, which an agent that asked is told");
  handle<AnswerOptions>(command, (invocation, id) => answer(invocation, "deny", id));
}

async function withApprovals<T>(
  { options, out, target: getTarget }: Invocation<object>,
  run: (approvals: Approvals, session: Session) => Promise<T>,
): Promise<T> {
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, (session) =>
    run(approvalsOf(session), session),
  );
}

async function list(invocation: Invocation<object>, id?: string): Promise<Exit> {
  const { out } = invocation;
  const found = await withApprovals(invocation, async (approvals, session) => {
    const items = id === undefined ? await approvals.list() : [await approvals.get(id)];
    const subjects = createSubjectFinder();
    for (const item of items) {
      // A workflow's question begins with its subject.
      const subject = item.endpoint === EndpointName.Manager ? await subjects.ofApproval(session, item) : undefined;
      const { owner } = item.approval;
      const viewer = session.me.principal.owner;
      const others = [owner, forWhom(item).requester?.id ?? owner].filter((each) => each.split(".")[0] !== viewer);
      print(out, item, { viewer, names: await namesFor(session, others) }, subject);
    }
    return items;
  });
  out.note(
    found.length === 0 ? "Nothing is waiting for your approval." : "Answer with cotal approve ID or cotal deny ID.",
  );
  return Exit.Done;
}

/** `viewer` is the owner of the actor that lists the approvals. */
type Labels = { readonly viewer: string; readonly names: Names };

/** Nothing is shortened, because the person must see everything that they approve. */
function print(out: Output, item: Approval, labels: Labels, subject: Subject | undefined): void {
  const { id, endpoint, token, approval, schema, createdAt, deadline, call, whyOnlyDeny } = item;
  const { prompt, source, owner, approver, details } = approval;
  const otherOwner = owner === labels.viewer ? undefined : (labels.names[owner] ?? owner);
  const from =
    source === undefined
      ? endpoint
      : `${endpoint} (${oneLine(source)}${subject ? `, ${describeSubject(subject)}` : ""})`;
  const field = (label: string, value: unknown): string[] =>
    value === undefined ? [] : [`  ${label}: ${oneLine(JSON.stringify(value))}`];
  // Any endpoint can write a prompt that looks like an agent's request, whose details only repeat its command.
  const isToolCall = endpoint === EndpointName.Manager;
  // A run's requester has its own line.
  const isOfRun = endpoint === EndpointName.Workflow && isObject(details);
  const otherDetails = isOfRun ? { ...details, requester: undefined } : details;
  const times = withIsoTimestamps({ createdAt, deadline }, "createdAt", "deadline");
  const now = Date.now();
  const expiry = hasDeadline(deadline) ? `expires in ${formatAge(answerBy(item, now) - now)}` : "no deadline";
  out.item(
    { kind: "approval", id, endpoint, token, ...approval, call, whyOnlyDeny, subject, schema, ...times },
    `${out.style("bold", id)}  from ${from}${otherOwner === undefined ? "" : ` ${isToolCall ? "of" : "for"} ${otherOwner}`}, ${expiry}`,
    `    ${isToolCall ? colourDiff(out, prompt).replaceAll("\n", "\n    ") : indented(prompt, 4)}`,
    ...field("details", isToolCall ? undefined : otherDetails),
    ...requesterLines(forWhom(item), labels),
    ...field("request text", call?.requestText),
    ...field("approver", approver),
    ...(whyOnlyDeny === undefined ? [] : [`  You can only deny it: ${oneLine(whyOnlyDeny)}.`]),
    ...field("schema of --value", schema),
    ...(choicesOf(item) === undefined ? [] : answerLines(item)),
  );
}

function requesterLines({ requester, isOwnAgent, request }: HeldCall, { viewer, names }: Labels): string[] {
  if (requester === undefined) return [];
  const { id, name, thread } = requester;
  const label =
    name === undefined
      ? addressLabel(id, viewer, names)
      : `${JSON.stringify(name)} (${addressLabel(id, viewer, names)})`;
  const inThread = thread === undefined || thread === request ? "" : `, in the thread ${JSON.stringify(thread)}`;
  const isViewersOwn = isOwnAgent === true && id.startsWith(`${viewer}.`);
  return [
    ...(isViewersOwn ? [] : [`  requester: ${oneLine(label + inThread)}`]),
    ...(request === undefined ? [] : [`  request: ${oneLine(request)}`]),
  ];
}

/** Says how to give each answer. */
export function answerLines(item: Approval): string[] {
  const [approve, deny] = [`cotal approve ${item.id}`, `cotal deny ${item.id}`];
  const choices = choicesOf(item);
  return choices ? choiceLines(choices, approve, `${deny} --note TEXT`, deny) : [`  next: ${approve}, or ${deny}`];
}

export const choiceLines = (choices: readonly string[], approve: string, note: string, stop: string): string[] =>
  [
    ...choices.map((choice) => `  ${choice}: ${approve} --choice ${shellQuote(choice)}`),
    `  send a note: ${note}`,
    `  stop: ${stop}`,
  ].map(oneLine);

/** Another question would take the choice for a plain yes or no. */
export function requireChoice(choices: readonly string[] | undefined, choice: string): void {
  if (choices?.includes(choice) === true) return;
  throw new UsageError(`${JSON.stringify(choice)} is not a choice of that question`, {
    next: choices === undefined ? "see how to answer it with cotal approvals" : `use one of ${listChoices(choices)}`,
  });
}

export function canApproveAlways({ endpoint, approval: { details } }: Approval): boolean {
  return endpoint === EndpointName.Manager && isObject(details) && "command" in details && details["once"] !== true;
}

async function answer(invocation: Invocation<AnswerOptions>, verb: "approve" | "deny", id = ""): Promise<Exit> {
  const { options, out } = invocation;
  const always = options.always === true;
  if (always && options.value !== undefined) throw new UsageError("--always and --value cannot be used together");
  const { choice, note } = options;
  if (choice !== undefined && (always || options.value !== undefined))
    throw new UsageError("--choice cannot be used with --value or --always");
  const given = choice === undefined ? await jsonArgument("--value", options.value) : { choice };
  const response = { value: always ? { always } : given, note };
  let picked: string | undefined;
  const { endpoint, token, state } = await withApprovals(invocation, async (approvals) => {
    const approval = await approvals.get(id);
    const choices = verb === "approve" ? choicesOf(approval) : undefined;
    if (choice !== undefined) requireChoice(choices, choice);
    picked = choices && chosen(choices, response.value)?.choice;
    if (always && !canApproveAlways(approval)) {
      throw new UsageError("this approval can only be given once", {
        next: "leave out --always, which is for an agent's command in a known directory that no rule asks about",
      });
    }
    if (verb === "approve" && approval.schema !== undefined && response.value === undefined) {
      throw new UsageError("this approval needs a value as its answer", {
        next: `pass --value with JSON that matches the schema shown by cotal approvals ${id}`,
      });
    }
    return approvals[verb](approval, response);
  });
  // Workflows and budgets take this value as a no, whichever command sends it.
  const isNo = isObject(response.value) && response.value["approved"] === false;
  const text = isNo ? `Answered ${id} with "approved": false.` : `${verb === "approve" ? "Approved" : "Denied"} ${id}.`;
  out.item(
    { kind: "answered", id, endpoint, token, state },
    picked === undefined ? text : `Answered ${id}: ${oneLine(picked)}.`,
  );
  return Exit.Done;
}
