/**
 * `cotal call`, `cast` and `scatter`: run a command of any endpoint, using the contract that it publishes.
 *
 * Invariant: JSON errors include the outcome, so that a script can decide whether a retry is safe.
 */
import { Argument, type Command, Option } from "commander";
import type { CallTarget } from "../../../shared/endpoints/client/call-target.ts";
import type { CommandOptions } from "../../../shared/endpoints/client/endpoint-client.ts";
import type { Expected, InstanceAnswer } from "../../../shared/endpoints/client/scatter.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { jsonArgument, durationOption } from "../../core/json-argument.ts";
import { type CommandClient, withClient } from "../../core/connection/operator.ts";
import { startIfOnStandby } from "../../core/connection/wait-for-space.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { indented, oneLine } from "../../core/output/text.ts";
import { endpointName } from "./endpoints.ts";
import { examples } from "../../core/output/help.ts";

export type RequestOptions = {
  readonly args?: string;
  readonly deadline?: number;
  readonly target?: string;
  readonly uid?: string;
  readonly mode?: AuthzMode;
};
type InstanceOptions = RequestOptions & { readonly instance?: string };
type CallOptions = InstanceOptions & { readonly retry?: boolean };

export function registerCall(program: Command): void {
  const call = addCommand(program, "call", "Run an endpoint's command and print the reply.")
    .addHelpText("after", examples("call provisioner space", "call delivery roster --args '{\"limit\":10}'"))
    .option("--instance <id>", "send to this instance (see cotal endpoints)")
    .option("--retry", "retry until the deadline; a write that may have run is never retried");
  handle<CallOptions>(call, runCall);
}

export function registerCast(program: Command): void {
  const cast = addCommand(program, "cast", "Send a command to an endpoint without waiting for a reply.").option(
    "--instance <id>",
    "send to this instance (see cotal endpoints)",
  );
  handle<InstanceOptions>(cast, runCast);
}

export function registerScatter(program: Command): void {
  handle<RequestOptions>(
    addCommand(
      program,
      "scatter",
      "Run a command on every instance of an endpoint, and list those that did not reply.",
    ),
    runScatter,
  );
}

/** Adds a subcommand that sends an endpoint request. `deadline` is the start of the help text for `--deadline`. */
export function addCommand(
  program: Command,
  name: string,
  description: string,
  deadline = "overall time limit",
): Command {
  return program
    .command(name)
    .description(description)
    .addArgument(new Argument("<endpoint>", "endpoint name, such as provisioner or com.acme.deploy"))
    .addArgument(new Argument("<command>", "command name (see cotal describe ENDPOINT)"))
    .option("--args <json>", "arguments as JSON, @FILE, or - for stdin")
    .option("--deadline <time>", `${deadline}, such as 500ms, 15s or 2m (default: 15s)`, durationOption("--deadline"))
    .option("--target <who>", "actor that a targeted command applies to: self, or OWNER.ACTOR with --uid")
    .option("--uid <uid>", "lifecycle UID of the target")
    .addOption(new Option("--mode <mode>", "authorization mode for the target (default: owner)").choices(MODES));
}

const MODES = Object.values(AuthzMode).filter((mode) => mode !== AuthzMode.Self);

/** Connects and calls `run`. `target` is the space to connect to; `options.target` is the actor to act on. */
async function withEndpoint<T>(
  { options, out, target }: Invocation<RequestOptions>,
  name: string,
  run: (client: CommandClient, endpoint: string, args: unknown, commandOptions: CommandOptions) => Promise<T>,
): Promise<T> {
  const endpoint = endpointName(name);
  const args = await jsonArgument("--args", options.args);
  const callTarget = parseTarget(options);
  const location = target();
  await startIfOnStandby(location, endpoint);
  const credentials = await adminCredentials(location, options, out, {});
  const { deadline } = options;
  const commandOptions: CommandOptions = {
    ...(deadline === undefined ? {} : { deadlineMs: deadline }),
    ...(callTarget === undefined ? {} : { target: callTarget }),
  };
  return withClient(location, credentials, (client) => run(client, endpoint, args, commandOptions));
}

export function parseTarget({ target, uid, mode }: RequestOptions): CallTarget | undefined {
  if (target === undefined) {
    if (uid === undefined && mode === undefined) return undefined;
    throw new UsageError("--uid and --mode require --target", { next: "add --target OWNER.ACTOR" });
  }
  if (target === AuthzMode.Self) {
    if (uid === undefined && mode === undefined) return { mode: AuthzMode.Self };
    throw new UsageError("--target self cannot be combined with --uid or --mode", { next: "remove --uid and --mode" });
  }
  const who = parseDotForm(target);
  if (who === undefined || uid === undefined) {
    throw new UsageError("--target must be self, or OWNER.ACTOR together with --uid", {
      next: "find the target's id and lifecycleUid with cotal who --json",
    });
  }
  return { mode: mode === undefined || mode === AuthzMode.Self ? AuthzMode.Owner : mode, ...who, lifecycleUid: uid };
}

async function runCall(invocation: Invocation<CallOptions>, name = "", command = ""): Promise<void> {
  const { instance, retry = false } = invocation.options;
  const { data, ...responder } = await withEndpoint(invocation, name, (client, endpoint, args, commandOptions) =>
    client.endpoints.call(endpoint, command, args, {
      ...commandOptions,
      retry,
      ...(instance === undefined ? {} : { instance }),
    }),
  );
  // JSON would drop an undefined field.
  invocation.out.item({ kind: "answer", ...responder, data: data ?? null }, jsonText(data));
}

async function runCast(invocation: Invocation<InstanceOptions>, name = "", command = ""): Promise<void> {
  const { instance } = invocation.options;
  await withEndpoint(invocation, name, (client, endpoint, args, commandOptions) =>
    client.endpoints.cast(endpoint, command, args, {
      ...commandOptions,
      ...(instance === undefined ? {} : { instance }),
    }),
  );
  invocation.out.item({ kind: "cast" }, "Sent. A cast is not acknowledged, so delivery is unconfirmed.");
}

async function runScatter(invocation: Invocation<RequestOptions>, name = "", command = ""): Promise<Exit> {
  const { out } = invocation;
  const result = await withEndpoint(invocation, name, (client, endpoint, args, { deadlineMs, target }) =>
    client.endpoints.scatter(endpoint, command, args, {
      ...(deadlineMs === undefined ? {} : { deadlineMs }),
      ...(target === undefined ? {} : { target }),
    }),
  );
  for (const answer of result.answers) printReply(out, "answer", answer);
  for (const kind of ["late", "duplicate", "unexpected"] as const) {
    for (const answer of result[kind]) printReply(out, kind, answer, `${kind}: `);
  }
  for (const kind of ["missing", "churn"] as const) {
    for (const instance of result[kind]) printNoReply(out, kind, instance);
  }
  const { complete, nobody } = result;
  const counts = { expected: result.expected.length, answers: result.answers.length };
  out.item(
    { kind: "scattered", complete, nobody, ...counts },
    `${counts.answers} of ${counts.expected} answered${nobody ? "; no instance received the request" : ""}.`,
  );
  return complete ? Exit.Done : Exit.TimedOut;
}

function printReply(out: Output, kind: string, answer: InstanceAnswer, prefix = ""): void {
  const { instanceId, epoch } = answer;
  const label = `${prefix}${instanceId}  `;
  if (answer.ok) {
    const { data } = answer;
    return out.item({ kind, instanceId, epoch, ok: true, data: data ?? null }, `${label}${jsonText(data)}`);
  }
  const { code, message, outcome } = answer.error;
  out.item(
    { kind, instanceId, epoch, ok: false, error: { code, message, outcome } },
    `${label}${code}: ${oneLine(message)}`,
  );
}

const NO_REPLY_TEXT = { missing: "no reply", churn: "restarted or re-registered during the request" } as const;

function printNoReply(out: Output, kind: keyof typeof NO_REPLY_TEXT, { instanceId, epoch }: Expected): void {
  out.item({ kind, instanceId, epoch }, `${instanceId}  ${NO_REPLY_TEXT[kind]}`);
}

export function jsonText(data: unknown): string {
  return indented(JSON.stringify(data ?? null, undefined, 2), 0);
}
