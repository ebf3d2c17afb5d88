/** `cotal receipt`: prints the signed receipt of a goal, and verifies one with or without a connection. */
import type { Command } from "commander";
import { isFinal } from "../../../shared/actions/client/notices.ts";
import { anchorsOf } from "../../../shared/delegation/client/anchors.ts";
import { inspectReceipt, verifyReceipt } from "../../../shared/delegation/client/receipts.ts";
import { readStdinText, readTextFile } from "../../../shared/core/text-file.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { Anchor } from "../../../shared/delegation/contract/anchors.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { UsageError } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";
import { withGoal } from "../../actions/commands/goal.ts";

type VerifyOptions = {
  readonly anchor?: string;
  readonly args?: string;
  readonly result?: string;
  readonly requireSuccess?: boolean;
};

export function registerReceipt(program: Command): void {
  const group = program
    .command("receipt")
    .description("Print and verify the receipts that endpoints sign for finished goals.")
    .addHelpText(
      "after",
      examples("receipt show order7 > receipt.json", "receipt verify receipt.json --require-success"),
    );
  handle(
    group
      .command("show <goal>")
      .description("Print the receipt of one of your goals.")
      .option("--endpoint <name>", "look only at this endpoint's goals", endpointName),
    show,
  );
  handle<VerifyOptions>(
    group
      .command("verify <file>")
      .description("Check the signature of a receipt in a file, or - for standard input.")
      .option("--anchor <file>", "work offline, with the output of cotal anchor list --json")
      .option("--require-success", "also check that the goal succeeded; a failed or unpaid one has a receipt too")
      .option("--args <json>", "also check that the request had these arguments: JSON or @FILE")
      .option("--result <json>", "also check that it had this result: JSON or @FILE"),
    verify,
  );
}

async function show(invocation: Invocation<{ readonly endpoint?: string }>, id = ""): Promise<void> {
  const status = await withGoal(invocation, id, (goal) => goal.status());
  if (status.receipt === undefined) {
    const next = isFinal(status)
      ? "only an endpoint with a receiptKey signs receipts, and only for goals that it finishes itself"
      : `wait for it with cotal goal show ${id} --follow`;
    throw notExecuted(ErrorCode.NotFound, `the goal ${id} (${status.state}) has no receipt`, next);
  }
  const receipt = inspectReceipt(status.receipt);
  invocation.out.item({ kind: "receipt", receipt }, oneLine(JSON.stringify(receipt)));
}

async function verify({ options, out, target: getTarget }: Invocation<VerifyOptions>, file = ""): Promise<void> {
  const text = file === "-" ? await readStdinText() : readTextFile(file);
  const { keyId } = inspectReceipt(text).signer;
  const target = getTarget();
  const anchor =
    options.anchor === undefined
      ? await withClient(target, await memberCredentials(target, options, out), (client) =>
          anchorsOf(client).get(keyId),
        )
      : readAnchors(options.anchor).findLast((candidate) => candidate.keyId === keyId);
  const [args, result] = [await jsonArgument("--args", options.args), await jsonArgument("--result", options.result)];
  const { requireSuccess } = options;
  const receipt = verifyReceipt(text, anchor, { space: target.space, args, result, requireSuccess });
  const { endpoint, command, requestId, caller, outcome, ts } = receipt;
  const ending = outcome.ok ? "succeeded" : `did not succeed (${outcome.code})`;
  out.item(
    { kind: "receipt", valid: true, receipt },
    oneLine(`Valid receipt: ${endpoint} ${command} ${ending} at ${isoTimestamp(ts)}.`),
    oneLine(`Request ${requestId} from ${caller.id}, signed by key ${keyId}.`),
  );
}

/** Accepts one anchor, an array of them, or one per line. */
function readAnchors(file: string): Anchor[] {
  const text = readTextFile(file).trim();
  const json = parseJson(text) ?? text.split(/[\r\n]+/).map((line) => parseJson(line));
  const anchors = Anchor.array().safeParse([json].flat()).data;
  if (anchors !== undefined) return anchors;
  throw new UsageError(`${file} does not contain trust anchors`, { next: "create it with cotal anchor list --json" });
}
