/** `cotal task`: shows or cancels a request, by its id or its number in the role queue (§8.1). The operator can do more. */
import type { Command } from "commander";
import type { AnycastStatus } from "../../../shared/messaging/contract/anycast.ts";
import type { AskedRequest, Session } from "../../../shared/sdk/session/types.ts";
import { Exit, UsageError, wholeNumber } from "../../core/exit.ts";
import { isOperator, memberCredentials } from "../../identity/identity.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { oneLine } from "../../core/output/text.ts";
import { peerLabel } from "../../../shared/messaging/client/publish/peer-label.ts";
import { REQUEST_ID } from "../../../shared/requests/contract/requests.ts";
import { type ResultOptions, printCancellation, printRequest, waitAndPrint } from "../result.ts";
import { addKeepTextCommand } from "../keep-text.ts";
import { addLimitsCommand } from "../limits.ts";
import { examples } from "../../core/output/help.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { addOperatorCommands, cancelAsOperator, statusAsOperator } from "../operator/commands.ts";
import { canActAsOperator } from "../operator/connection.ts";
import { registerTaskErase } from "./task-erase.ts";

type Options = ResultOptions & { readonly id?: string };
type Action = (session: Session, request: AskedRequest) => Promise<AnycastStatus>;

/** The user has no such request, or is not signed in. */
const NOT_OWN_REQUEST = [ErrorCode.NotFound, ErrorCode.Unauthenticated, ErrorCode.PermissionDenied];

export function registerTask(program: Command): void {
  const task = program
    .command("task")
    .description(
      "Check or cancel your requests. The operator can list, show, cancel and retry everyone's. <seq> is the id that cotal ask printed, or the number that cotal ask --plain printed. For the tasks of cotal do, use cotal run.",
    )
    .addHelpText(
      "after",
      examples(
        "task status req_5f2c0d9e41b7a3c86e1d04f9 --wait",
        "task cancel 7 --as alice",
        "task list --status failed",
      ),
    );
  addSubcommand(task, "status", "Show a request's status.", (session, request) => session.asked.status(request))
    .option("--wait", "for an id: wait for the result")
    .option("--stream", "for an id: wait, and print the text as it is written")
    .option("--save <directory>", "for an id: save the answer's files in this directory");
  addSubcommand(
    task,
    "cancel",
    "Cancel a request. By its number, that works only until it is taken.",
    (session, request) => session.asked.cancel(request),
  );
  addOperatorCommands(task);
  registerTaskErase(task);
  addLimitsCommand(task);
  addKeepTextCommand(task);
}

function addSubcommand(task: Command, name: "status" | "cancel", description: string, action: Action): Command {
  const command = task
    .command(`${name} <seq>`)
    .description(description)
    .option("--id <id>", "also match this message id, in case the request number was reused");
  handle<Options>(command, (invocation, seq) =>
    REQUEST_ID.test(seq ?? "") ? runById(invocation, name, seq) : run(invocation, name, action, seq),
  );
  return command;
}

/** Without `--as`, a request that is not the signed-in user's own is read as the operator, if that is possible. */
async function runById(invocation: Invocation<Options>, name: "status" | "cancel", id = ""): Promise<Exit> {
  const { options } = invocation;
  const target = invocation.target();
  const runAsOperator = (): Promise<Exit> => (name === "status" ? statusAsOperator : cancelAsOperator)(invocation, id);
  if (options.creds !== undefined && isOperator({ kind: "static", file: options.creds })) return runAsOperator();
  const mayBeOperator = (options.as ?? options.creds) === undefined && canActAsOperator(target);
  if (mayBeOperator && !isUserSpace(target)) return runAsOperator();
  try {
    return await runAsSender(invocation, name, id);
  } catch (thrown) {
    if (mayBeOperator && NOT_OWN_REQUEST.some((code) => isCode(thrown, code))) return runAsOperator();
    throw thrown;
  }
}

async function runAsSender(
  { options, out, target: getTarget }: Invocation<Options>,
  name: "status" | "cancel",
  id: string,
): Promise<Exit> {
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    const request = session.requests.get(id);
    if (options.wait === true || options.stream === true) return waitAndPrint(session, request, out, options);
    if (name === "status") return printRequest(session, await request.status(), out, options);
    return printCancellation(await request.cancel(), out);
  });
}

async function run(
  { options, out, target: getTarget }: Invocation<Options>,
  name: "status" | "cancel",
  action: Action,
  text = "",
): Promise<Exit> {
  const seq = parseRequestNumber(text);
  if ((options.wait ?? options.stream ?? options.save) !== undefined) {
    throw new UsageError("a request that has only a number has no recorded result", {
      next: "send it with cotal ask, without --plain",
    });
  }
  const { id } = options;
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  const request = { seq, ...(id === undefined ? {} : { id }) };
  const { status, owner } = await withSession({ target, credentials, out, isLongRunning: false }, async (session) => ({
    status: await action(session, request),
    owner: session.me.principal.owner,
  }));
  printStatus(out, status, id, owner);
  return status.state === "unknown" || (name === "cancel" && status.state !== "cancelled") ? Exit.Refused : Exit.Done;
}

/** `cotal ask --plain` prints both a number and an id, so passing the id is a likely mistake. */
function parseRequestNumber(text: string): number {
  if (/^\d+$/.test(text)) return wholeNumber("SEQ", 1, 999_999_999_999_999)(text);
  throw new UsageError(`SEQ must be a request number, not ${JSON.stringify(text)}`, {
    next: "use the id with req_ or the request number that cotal ask printed, or look up an id with cotal trace ID",
  });
}

function printStatus(out: Output, status: AnycastStatus, id: string | undefined, owner: string): void {
  const { seq, state } = status;
  const item = { kind: "task", seq, ...(id === undefined ? {} : { id }), state };
  switch (status.state) {
    case "waiting":
      return out.item({ ...item, role: status.role }, `Request ${seq} is waiting for a holder of role ${status.role}.`);
    case "taken": {
      const { role, taker, previous } = status;
      const takenAt = new Date(status.at).toISOString();
      const before = previous === undefined ? "" : ` (previously by ${oneLine(peerLabel(previous, owner))})`;
      return out.item(
        { ...item, role, taker, ...(previous === undefined ? {} : { previous }), at: takenAt },
        `Request ${seq} was taken by ${oneLine(peerLabel(taker, owner))} at ${takenAt}${before}.`,
      );
    }
    case "cancelled": {
      const { role, removal } = status;
      return out.item({ ...item, role, removal }, `Request ${seq} is cancelled. ${REMOVAL_TEXT[removal]}`);
    }
    case "unknown":
      return out.item(item, `No record of request ${seq}: it has finished, or is not yours.`);
  }
}

const REMOVAL_TEXT = {
  pending: "It is still in the queue; cancel it again to remove it.",
  deleted: "It was removed from the queue.",
  "already-gone": "It had already left the queue.",
} as const;
