/** `cotal ask`: sends a request to one holder of a role, or to an agent. */
import { type Command, Option } from "commander";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { roleDurable } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { destinationOf } from "../../../shared/requests/client/files.ts";
import { AnswerJsonSchema, AnswerSchema } from "../../../shared/requests/contract/answer-schema.ts";
import { REQUEST_LIMITS, type RequestTarget } from "../../../shared/requests/contract/requests.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { withSession } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import { Exit, UsageError, argument } from "../../core/exit.ts";
import { jsonArgument, lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { type FileOption, fileOption, withFiles } from "../../messaging/files.ts";
import { findRecipient } from "../../messaging/recipient.ts";
import { type ResultOptions, waitAndPrint } from "../result.ts";
import { printSent, textArgument } from "../../messaging/send.ts";

type Options = FileOption &
  ResultOptions & {
    readonly plain?: boolean;
    readonly thread?: string;
    readonly schema?: string;
    readonly jsonSchema?: string;
    readonly timeout?: number;
    readonly idempotencyKey?: string;
    readonly keepText?: boolean;
  };

/** These need a recorded result, which a plain role request lacks. */
const REQUEST_OPTIONS = [
  "wait",
  "stream",
  "thread",
  "file",
  "schema",
  "jsonSchema",
  "timeout",
  "idempotencyKey",
  "save",
];

export function registerAsk(program: Command): void {
  const command = program
    .command("ask <role> <text...>")
    .description("Send a request to one holder of a role, or with @NAME to an agent. Use - as the text to read stdin.")
    .option("--wait", "print the answer; exits with 5 if the agent needs input, 4 on expiry and 1 on failure")
    .option("--stream", "wait, and print the text as it is written (default with --wait on a terminal)")
    .option("--thread <name>", "continue this conversation")
    .addOption(fileOption())
    .option("--save <directory>", "wait, and save the answer's files in this directory")
    .option("--schema <json>", 'the fields of the answer, such as {"urgent":"boolean"}, or @FILE')
    .option("--json-schema <json>", "a JSON Schema that the answer must match, or @FILE")
    .option("--timeout <time>", "let the request expire after this time (default: 1d)", lifetimeOption("--timeout"))
    .option("--idempotency-key <key>", "a repeat with the same key sends nothing, and gets the same result")
    .option("--no-keep-text", "let the space delete the text of a role's request once it is answered")
    .addOption(
      new Option(
        "--plain",
        "queue the text for the role as a plain role request, without a result or deadline",
      ).conflicts(REQUEST_OPTIONS),
    )
    .addHelpText(
      "after",
      examples(
        "ask @reviewer 'Please check the latest commit' --wait",
        "ask triage 'Where is order 17?' --thread ticket-17 --file invoice.pdf --wait",
        "ask indexer 'Rebuild the index' --plain",
      ),
    );
  handle<Options>(command, ask);
}

async function ask(
  { options, out, target: getTarget }: Invocation<Options>,
  who = "",
  ...words: string[]
): Promise<Exit> {
  const namesAgent = who.startsWith("@");
  if (namesAgent && options.plain === true)
    throw new UsageError("--plain needs a role", { next: "to tell one agent something, use cotal dm" });
  // Only validates the role's name, so that an invalid one is a usage error.
  if (!namesAgent) argument(() => roleDurable(who));
  if ((options.timeout ?? 0) > REQUEST_LIMITS.maxTimeoutMs) throw new UsageError("--timeout can be at most 7d");
  if (options.schema !== undefined && options.jsonSchema !== undefined)
    throw new UsageError("give either --schema or --json-schema");
  const schema = await schemaArgument(options.schema);
  const jsonSchema = await jsonSchemaArgument(options.jsonSchema);
  const text = await textArgument(words);
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);

  return withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    if (options.plain === true) return sendPlain(session, out, who, text);
    const to = await findTarget(target, session, out, who);
    const { content } = await withFiles(session, text, destinationOf(to), options.file);
    const { thread, timeout: timeoutMs, idempotencyKey, keepText } = options;
    const terms = { thread, schema, jsonSchema, timeoutMs, idempotencyKey, keepText };
    const request = await session.request(to, content, terms);
    if ((options.wait ?? options.stream ?? options.save) !== undefined)
      return waitAndPrint(session, request, out, options);
    const { id } = request;
    out.item({ kind: "request-sent", id, ...to, thread: thread ?? id }, `Sent request ${id} to ${oneLine(who)}.`);
    out.note(`Get its result with: cotal task status ${id} --wait`);
    return Exit.Done;
  });
}

async function sendPlain(session: Session, out: Output, role: string, text: string): Promise<Exit> {
  const sent = await session.ask(role, text);
  printSent(out, sent, { role }, `role ${role}`);
  if (sent.waitsFor !== undefined) {
    out.note("No holder can take the request until the delivery service is available.");
    out.note("Check it with cotal doctor.");
  }
  return Exit.Done;
}

async function schemaArgument(given: string | undefined): Promise<AnswerSchema | undefined> {
  const parsed = AnswerSchema.optional().safeParse(await jsonArgument("--schema", given));
  if (parsed.success) return parsed.data;
  throw new UsageError("--schema must map up to 64 fields to string, number, boolean, array, record or null", {
    next: 'use a form such as {"category":"string","urgent":"boolean"}, or --json-schema',
  });
}

async function jsonSchemaArgument(given: string | undefined): Promise<AnswerJsonSchema | undefined> {
  const parsed = AnswerJsonSchema.optional().safeParse(await jsonArgument("--json-schema", given));
  if (parsed.success) return parsed.data;
  throw new UsageError("--json-schema must be a JSON object");
}

/** A name that nobody has as a role can mean one of the sender's own agents. */
async function findTarget(target: Target, session: Session, out: Output, who: string): Promise<RequestTarget> {
  if (who.startsWith("@")) return { agent: dotForm(await findRecipient(target, session, who.slice(1))) };
  if ((await session.audience({ kind: "ask", role: who })).state !== "none") return { role: who };
  const named = await session.resolve(who).catch((error: unknown) => {
    if (isCode(error, ErrorCode.NotFound) || isCode(error, ErrorCode.Conflict)) return undefined;
    throw error;
  });
  if (named?.owner === session.me.principal.owner) return { agent: dotForm(named) };
  const message = `Nobody has the role ${who}, so the request waits for its first holder. List the roles with: cotal who`;
  out.notice({ kind: "notice", about: "audience", message }, message);
  return { role: who };
}
