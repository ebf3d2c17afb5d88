/** The operator's subcommands of `cotal task`. */
import type { Command } from "commander";
import { setTimeout as sleep } from "node:timers/promises";
import { REQUEST_ID, REQUEST_LIMITS, isOpenState } from "../../../shared/requests/contract/requests.ts";
import { type Exit, UsageError } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { type Invocation, handle } from "../../program.ts";
import { type ResultOptions, printCancellation, printRequest } from "../result.ts";
import { addUsageCommand } from "../totals/command.ts";
import { addListCommand } from "./list.ts";
import { cancelRequest, readStatus, retryRequest, withOperator } from "./connection.ts";
import { addShowCommand } from "./show.ts";

type RetryOptions = { readonly timeout?: number };

/** Only a request's parties are told when it changes. */
const POLL_MS = 500;

export function addOperatorCommands(task: Command): void {
  addListCommand(task);
  addShowCommand(task);
  addUsageCommand(task);
  const retryCommand = task
    .command("retry <id>")
    .description("Send a failed, expired or cancelled request again, in its sender's name. For the operator.")
    .option("--timeout <time>", "how long it may take (default: as long as the original)", lifetimeOption("--timeout"));
  handle<RetryOptions>(retryCommand, retry);
}

async function retry(invocation: Invocation<RetryOptions>, id = ""): Promise<void> {
  const { options, out } = invocation;
  if (!REQUEST_ID.test(id))
    throw new UsageError(`${JSON.stringify(id)} is not a request's id`, { next: "find it with cotal task list" });
  const { timeout: timeoutMs } = options;
  if ((timeoutMs ?? 0) > REQUEST_LIMITS.maxTimeoutMs) throw new UsageError("--timeout can be at most 7d");
  const { request, isNew } = await withOperator(invocation, (call) => retryRequest(call, { id, timeoutMs }));
  const text = isNew
    ? `Sent ${id} again as ${request.id}.`
    : `${id} has already been sent again as ${request.id}, whose state is ${request.state}. Nothing was sent now.`;
  out.item({ kind: "retry", ...request, isNew }, text);
  out.note(`Get its result with: cotal task status ${request.id} --wait`);
}

export async function statusAsOperator(invocation: Invocation<ResultOptions>, id: string): Promise<Exit> {
  const { options, out } = invocation;
  const status = await withOperator(invocation, async (call) => {
    let current = await readStatus(call, id);
    if ((options.stream ?? options.save) !== undefined)
      throw new UsageError("only a request's sender can use --stream or --save", { next: "add --as SENDER" });
    while (options.wait === true && isOpenState(current.state)) {
      await sleep(POLL_MS);
      current = await readStatus(call, id);
    }
    return current;
  });
  return printRequest(undefined, status, out, {});
}

export async function cancelAsOperator(invocation: Invocation<object>, id: string): Promise<Exit> {
  return printCancellation(await withOperator(invocation, (call) => cancelRequest(call, id)), invocation.out);
}
