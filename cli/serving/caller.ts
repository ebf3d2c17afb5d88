/**
 * The `cotal serving` commands that use only HTTP. They need no state directory, only a private key and a caller
 * profile: the JSON file that `cotal serving policy` writes.
 */
import type { Command } from "commander";
import { readTextFile } from "../../shared/core/text-file.ts";
import { HEX } from "../../shared/serving/contract/codec.ts";
import type { CallerProfile, OperationStatus, Receipt } from "../../shared/serving/contract/http-shapes.ts";
import type { Phase } from "../../shared/serving/rows/records.ts";
import { ServingClient } from "../../shared/serving/client/client.ts";
import { Exit, UsageError, argument, collectList } from "../core/exit.ts";
import { durationOption, parseUserJson } from "../core/json-argument.ts";
import { examples } from "../core/output/help.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";
import { type Invocation, handle } from "../program.ts";

type Options = {
  readonly profile: string;
  readonly key: string;
  readonly url?: string[];
  readonly journal?: string;
  readonly wait?: number;
  readonly timeout?: number;
  readonly hex?: true;
  readonly follow?: true;
};

/** The description of each phase of an operation, and the exit code of `send` if it ends in that phase. */
const PHASES: Readonly<Record<Phase, readonly [text: string, exit: Exit]>> = {
  pending: ["is admitted and waiting for the application", Exit.TimedOut],
  completed: ["completed", Exit.Done],
  cancelled: ["was cancelled; the application may still have acted on it", Exit.Refused],
  timed_out: ["timed out; the application may still have acted on it", Exit.Refused],
  failed: ["was answered, but the reply exceeded 64 bytes and was not kept", Exit.Refused],
};

export function addCallerCommands(serving: Command): void {
  const add = (name: string, description: string): Command =>
    serving
      .command(name)
      .description(description)
      .argument("<id>", "operation ID, a whole number that the caller chooses")
      .requiredOption("--profile <file>", "caller profile, from cotal serving policy")
      .requiredOption("--key <file>", "the caller's Ed25519 private key, in PEM format")
      .option("--url <urls>", "gateways to try in turn, instead of the profile's", collectList)
      .option("--wait <time>", "how long to wait for an answer (default 30s)", durationOption("--wait"));
  handle<Options>(
    add("send", "Submit an operation and print its result. Repeating it is safe.")
      .argument("[payload]", "up to 64 bytes")
      .option("--hex", "read the payload and print the result as hex")
      .option("--timeout <time>", "how long the service waits for the application", durationOption("--timeout"))
      .option("--journal <dir>", "where signed requests are saved (default: the profile's path plus .journal)")
      .addHelpText("after", examples("serving send 4711 9fceb02 --profile ci.json --key ci.pem")),
    send,
  );
  handle<Options>(add("status", "Show an operation's state.").option("--follow", "wait until it ends"), status);
  handle<Options>(add("result", "Print a completed operation's result.").option("--hex", "print it as hex"), result);
  handle<Options>(add("cancel", "Stop waiting for an operation's reply."), cancel);
}

export function operationId(text: string): number {
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new UsageError(`an operation ID is a whole number below 2^53, not ${JSON.stringify(text)}`);
}

function openClient({ profile, key, url, wait, journal = `${profile}.journal` }: Options): ServingClient {
  return argument(() => {
    // The client validates the profile.
    const parsed = parseUserJson(readTextFile(profile), profile) as CallerProfile;
    return new ServingClient({ profile: parsed, key: readTextFile(key), journal, urls: url, retryMs: wait });
  });
}

async function send({ options, out }: Invocation<Options>, id = "", text = ""): Promise<Exit> {
  if (options.hex && !HEX.test(text.toLowerCase()))
    throw new UsageError("with --hex, the payload must be pairs of hex digits");
  const payload = Buffer.from(text, options.hex ? "hex" : "utf8");
  const receipt = await openClient(options).send(operationId(id), payload, {
    waitMs: options.wait,
    timeoutMs: options.timeout,
  });
  const reply = receipt.status?.result;
  // Standard output has only the result, so that a script can capture it.
  out.item({ kind: "receipt", ...receipt }, ...(reply === undefined ? [] : [formatResult(reply, options)]));
  const [, exit] = PHASES[receipt.status?.phase ?? "pending"];
  if (reply === undefined) out.note(describeReceipt(receipt));
  if (exit === Exit.TimedOut) out.note("Run the same command again to keep waiting.");
  return exit;
}

async function status({ options, out }: Invocation<Options>, id = ""): Promise<void> {
  const [operation, client] = [operationId(id), openClient(options)];
  if (!options.follow) return printStatus(out, await client.status(operation));
  for await (const current of client.follow(operation)) printStatus(out, current);
}

async function result({ options, out }: Invocation<Options>, id = ""): Promise<void> {
  const operation = operationId(id);
  const reply = (await openClient(options).result(operation)).toString("hex");
  out.item({ kind: "result", operation, result: reply }, formatResult(reply, options));
}

async function cancel({ options, out }: Invocation<Options>, id = ""): Promise<Exit> {
  const receipt = await openClient(options).cancel(operationId(id), { waitMs: options.wait });
  out.item({ kind: "receipt", ...receipt }, describeReceipt(receipt));
  if (receipt.status === undefined) return Exit.TimedOut;
  return receipt.status.phase === "cancelled" ? Exit.Done : Exit.Refused;
}

const formatResult = (reply: string, { hex }: Options): string =>
  hex ? reply : oneLine(Buffer.from(reply, "hex").toString());

const describeStatus = ({ operation, phase }: OperationStatus): string => `Operation ${operation} ${PHASES[phase][0]}.`;

const describeReceipt = (receipt: Receipt): string =>
  receipt.status === undefined
    ? "The request is stored. Its outcome is not known yet."
    : describeStatus(receipt.status);

const printStatus = (out: Output, current: OperationStatus): void =>
  out.item({ kind: "operation", ...current }, describeStatus(current));
