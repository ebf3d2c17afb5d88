/** `cotal submit` and `cotal goal`: start an action, and follow, cancel or resume its goal. */
import type { Command } from "commander";
import { goalFailure } from "../../../shared/actions/client/handle.ts";
import type { Goal, Goals } from "../../../shared/actions/client/types.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { GoalStatus } from "../../../shared/actions/contract/goal-shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { writeToken } from "../../../shared/endpoints/contract/wire/forms.ts";
import { isFinal } from "../../../shared/actions/client/notices.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { withSession } from "../../core/connection/session.ts";
import { Exit, UsageError, argument } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { ago, withIsoTimestamps } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { type RequestOptions, addCommand, jsonText, parseTarget } from "../../endpoints/commands/call.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";

type SubmitOptions = RequestOptions & { readonly id?: string; readonly detach?: boolean; readonly auth?: string };
type GoalOptions = { readonly endpoint?: string };
type ResumeOptions = GoalOptions & { readonly value?: string; readonly deny?: boolean; readonly note?: string };

const parseId = (text: string): string => argument(() => writeToken("id", text));

export function registerSubmit(program: Command): void {
  const description = "Start an action and print its progress and result. The work continues if you stop following it.";
  const command = addCommand(program, "submit", description, "time to wait for acceptance")
    .addHelpText("after", examples(`submit com.example.deploy deploy --args '{"version":"1.2"}'`))
    .option("--id <id>", "the goal's id; submitting it again follows the same goal (default: random)", parseId)
    .option("--auth <file>", "file with authorization data to send, such as a proof of payment")
    .option("-d, --detach", "print the goal's id and exit once it is accepted");
  handle<SubmitOptions>(command, submit);
}

export function registerGoal(program: Command): void {
  const group = program
    .command("goal")
    .description("Inspect and control the goals that this actor has submitted.")
    .addHelpText("after", examples("goal list --open", "goal show v12 --follow", "goal resume v12 --value true"));
  const add = (usage: string, description: string): Command =>
    group
      .command(usage)
      .description(description)
      .option("--endpoint <name>", "look only at this endpoint's goals", endpointName);
  handle(add("list", "List goals, oldest first.").option("--open", "leave out finished goals"), list);
  handle(
    add("show <id>", "Show a goal's state and result.").option("-f, --follow", "print its progress until it finishes"),
    show,
  );
  handle(
    add("cancel <id>", "Ask a goal to stop.").option("--terminate", "end it now, without waiting for cleanup"),
    cancel,
  );
  const answer = add("resume <id>", "Answer the checkpoint that a goal is waiting at.")
    .option("--value <json>", "the answer as JSON, @FILE, or - for standard input")
    .option("--deny", "refuse to let the goal continue")
    .option("--note <text>", "a comment to store with the answer");
  handle(answer, resume);
}

async function withGoals<T>(
  { options, out, target: getTarget }: Invocation<object>,
  run: (goals: Goals) => Promise<T>,
): Promise<T> {
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, (session) => run(session.goals));
}

export function withGoal<T>(
  invocation: Invocation<GoalOptions>,
  text: string,
  run: (goal: Goal) => Promise<T>,
): Promise<T> {
  const id = parseId(text);
  return withGoals(invocation, async (goals) =>
    run(goals.open(invocation.options.endpoint ?? (await findEndpoint(goals, id)), id)),
  );
}

async function findEndpoint(goals: Goals, id: string): Promise<string> {
  const found: string[] = [];
  for await (const { endpoint } of goals.list({ id })) found.push(endpoint);
  if (found.length > 1) {
    throw new UsageError(`you have a goal ${id} at each of ${found.join(", ")}`, {
      next: "choose one with --endpoint",
    });
  }
  if (found[0] !== undefined) return found[0];
  const next = "list your goals with cotal goal list, using the --as or --creds that submitted it";
  throw notExecuted(ErrorCode.NotFound, `this actor has no goal ${id}`, next);
}

async function submit(invocation: Invocation<SubmitOptions>, name = "", command = ""): Promise<Exit> {
  const { options, out } = invocation;
  const endpoint = endpointName(name);
  const args = await jsonArgument("--args", options.args);
  const auth = options.auth === undefined ? {} : { auth: readTextFile(options.auth).trim() };
  const submitOptions = { ...auth, id: options.id, deadlineMs: options.deadline, target: parseTarget(options) };
  return withGoals(invocation, async (goals) => {
    const goal = await goals.submit(endpoint, command, args, submitOptions);
    out.item({ kind: "accepted", endpoint, id: goal.id }, ...(options.detach === true ? [goal.id] : []));
    if (options.detach === true) return Exit.Done;
    out.note(`Accepted as goal ${goal.id}. It continues if you press Ctrl-C.`);
    return follow(out, goal);
  });
}

/** How long a goal may stay queued before the user is told. */
const QUEUED_NOTICE_MS = 2000;

/** Prints a goal until it ends. Without `--json`, progress goes to stderr, so that stdout has only the result. */
async function follow(out: Output, goal: Goal): Promise<Exit> {
  let lastLine: string | undefined;
  const onStatus = (status: GoalStatus): void => {
    const line = waitingText(status);
    if (line !== undefined && line !== lastLine) {
      out.item(itemOf(status));
      out.note(oneLine(line));
    }
    lastLine = line;
  };
  for await (const { data, ...event } of goal.events({ onStatus })) {
    out.item({ kind: "progress", ...withIsoTimestamps(event, "ts"), data });
    out.note(oneLine(typeof data === "string" ? data : JSON.stringify(data)));
  }
  const status = await goal.outcome();
  const hasSucceeded = status.state === "succeeded" && status.error === undefined;
  out.item(itemOf(status), ...(hasSucceeded ? [jsonText(status.data)] : []));
  if (!hasSucceeded) out.error(goalFailure(status));
  return hasSucceeded ? Exit.Done : Exit.Refused;
}

/**
 * Says what a goal is waiting for, if anything. An action has a `goalId`, and a pool item has only an `attempt`.
 * `decidedAt` is when the submission was accepted or rejected.
 */
function waitingText({
  id,
  endpoint,
  state,
  prompt,
  checkpoint,
  approval,
  decidedAt,
  goalId,
  attempt,
}: GoalStatus): string | undefined {
  if (state === "accepted" && (goalId ?? attempt) !== undefined && Date.now() - decidedAt > QUEUED_NOTICE_MS) {
    return `Waiting for a free ${goalId === undefined ? "worker" : "instance"} of ${endpoint}.`;
  }
  if (state === "cancelling") return "Cancelling.";
  if (state !== "waiting" || prompt === undefined) return undefined;
  if (approval !== undefined) return `Waiting: ${prompt} (an approver answers with cotal approve ${approval})`;
  return `Waiting: ${prompt}${checkpoint === undefined ? "" : ` (answer with cotal goal resume ${id})`}`;
}

const itemOf = (status: GoalStatus): Item => ({
  kind: "goal",
  ...withIsoTimestamps(status, "decidedAt", "finishedAt"),
});

async function list(invocation: Invocation<GoalOptions & { readonly open?: boolean }>): Promise<void> {
  const { options, out } = invocation;
  const rows: string[][] = [];
  await withGoals(invocation, async (goals) => {
    for await (const status of goals.list({ endpoint: options.endpoint })) {
      if (options.open === true && isFinal(status)) continue;
      out.item(itemOf(status));
      rows.push([status.id, status.endpoint, status.command ?? "-", status.state, ago(Date.now(), status.decidedAt)]);
    }
  });
  if (rows.length === 0) out.note("No goals. Start one with cotal submit.");
  else out.lines(...tableWithHeader(["ID", "ENDPOINT", "COMMAND", "STATE", "SUBMITTED"], rows));
}

function show(invocation: Invocation<GoalOptions & { readonly follow?: boolean }>, id = ""): Promise<Exit> {
  const { options, out } = invocation;
  return withGoal(invocation, id, async (goal) => {
    if (options.follow === true) return follow(out, goal);
    const status = await goal.status();
    const { endpoint, command = "request", state, attempt = 0, decidedAt, error, data } = status;
    const attempts = attempt > 1 ? `, attempt ${attempt}` : "";
    const summary = `${endpoint} ${command}: ${state} (submitted ${ago(Date.now(), decidedAt)}${attempts})`;
    const remark = error === undefined ? waitingText(status) : `${error.code}: ${error.message}`;
    out.item(
      itemOf(status),
      summary,
      ...(remark === undefined ? [] : [oneLine(remark)]),
      ...(data === undefined ? [] : [jsonText(data)]),
    );
    return Exit.Done;
  });
}

async function cancel(invocation: Invocation<GoalOptions & { readonly terminate?: boolean }>, id = ""): Promise<void> {
  const mode = invocation.options.terminate === true ? "terminate" : "graceful";
  const status = await withGoal(invocation, id, (goal) => goal.cancel({ mode }));
  const pending = `Asked ${id} to stop. Wait for it with cotal goal show ${id} --follow.`;
  invocation.out.item(itemOf(status), status.state === "cancelled" ? `Cancelled ${id}.` : pending);
}

async function resume(invocation: Invocation<ResumeOptions>, id = ""): Promise<void> {
  const { deny = false, note } = invocation.options;
  const value = await jsonArgument("--value", invocation.options.value);
  await withGoal(invocation, id, (goal) => goal.resume({ value, deny, note }));
  invocation.out.item({ kind: "resumed", id, denied: deny }, `${deny ? "Denied" : "Resumed"} ${id}.`);
}
