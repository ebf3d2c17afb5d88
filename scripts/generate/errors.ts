/** Generates the reference for error codes and exit codes. A code without a description is a compile error. */
import { Exit } from "../../cli/core/exit.ts";
import { EXIT_CODES } from "../../shared/daemon/process/exit-codes.ts";
import { type ErrorCode, type Outcome, RETRY_AFTER } from "../../shared/core/contract/errors.ts";
import type { Generated } from "./generated.ts";
import { code, page, table } from "./markdown.ts";

const FIELDS = {
  code: "One of the codes below. Programs should test this, because messages can change.",
  message: "What failed. It never contains a secret or a message payload.",
  next: "A suggested next step, if there is one.",
  outcome: "Whether the operation took effect. Treat a missing outcome as `unknown`.",
  details: `Structured extras. An entry of kind ${code(RETRY_AFTER)} gives the time to wait, in \`ms\`.`,
  extension: "A custom endpoint's own reverse-DNS error code.",
};

const OUTCOMES: Record<Outcome, string> = {
  "not-executed": "Nothing happened. It is safe to retry.",
  executed: "The command ran, although the call failed.",
  unknown: "It may have run. Check first, or retry only if repeating it is harmless.",
};

const CODES: Record<ErrorCode, string> = {
  "bad-request": "An argument or the request is invalid.",
  "unsupported-version": "The peer uses a protocol version that is not supported.",
  "op-mismatch": "The endpoint or command in the request's body differs from its NATS subject.",
  "class-mismatch": "The request's class (`ephemeral` or `journal`) differs from the command's contract.",
  "target-mismatch": "The request's target actor or mode does not match its NATS subject or the command.",
  "sender-mismatch": "The sender in the request's body differs from its NATS subject.",
  unauthenticated: "Credentials are missing or were rejected.",
  "permission-denied": "The caller's permissions do not allow this.",
  "not-found": "The actor, command or other named item does not exist.",
  "already-exists": "The name is already in use.",
  conflict: "The request conflicts with another change, or a name is ambiguous.",
  "contract-mismatch": "Caller and server have different schemas for the command.",
  "contract-invalid": "A contract breaks the [schema rules](protocol.md#schema-limits).",
  "failed-precondition": "The current state does not allow this. See `next`.",
  "deadline-exceeded": "No answer arrived in time.",
  cancelled: "The operation was cancelled.",
  expired: "A credential, lifecycle or instance has expired or been replaced.",
  unavailable: "The broker or a required service cannot be reached.",
  unimplemented: "This server or space does not support the operation.",
  "resource-exhausted": "A rate, concurrency, size or storage limit was reached.",
  internal: "A bug or corrupt data. Check the server's log.",
};

const CLI_EXITS: Record<Exit, string> = {
  [Exit.Done]: "Success.",
  [Exit.Refused]: "Any error not listed below.",
  [Exit.Usage]: "The command line is invalid.",
  [Exit.Unreachable]: "The error was `unavailable`.",
  [Exit.TimedOut]: "The command timed out.",
  [Exit.Findings]: "The command ran and found problems or unfinished work.",
};

function definitions(heading: string, meanings: Readonly<Record<string, string>>): string {
  return table(
    [heading, "Meaning"],
    Object.entries(meanings).map(([name, meaning]) => [code(name), meaning]),
  );
}

export function generateErrors(): Generated[] {
  const text = page(
    "# Errors and exit codes",
    "The SDK throws `CotalError`, which has the fields below. With `--json`, the CLI prints an error's `code`, `message`,\n`next` and `outcome` as one object on standard output.",
    definitions("Field", FIELDS),
    "[Workflows](workflow-errors.md) and [commands over HTTP](serving-refusals.md) have further codes of their own.",
    "## Outcomes",
    definitions("Outcome", OUTCOMES),
    "## Error codes",
    definitions("Code", CODES),
    "## CLI exit codes",
    definitions("Code", CLI_EXITS),
    "## Daemon exit codes",
    table(
      ["Code", "Meaning", "What to do"],
      Object.entries(EXIT_CODES).map(([number, { meaning, next }]) => [code(number), meaning, next]),
    ),
  );
  return [{ file: "docs/reference/errors.md", text }];
}
