/** Checks a call's arguments and reply against the published schemas, unless the endpoint marks them as approximate. */
import { CotalError, ErrorCode, Outcome, badRequest, toCotalError, withOutcome } from "../../core/contract/errors.ts";
import { assertExactJson } from "../../core/contract/exact-json.ts";
import type { SchemaClosure } from "../contract/schema/closure.ts";
import type { CompiledSchema } from "../contract/schema/compile.ts";
import { orEmptyObject, precheck } from "../contract/schema/precheck.ts";
import type { Validators } from "../contract/schema/validators.ts";
import type { VerifiedCommand } from "./resolve.ts";

type Schemas = Pick<VerifiedCommand, "input" | "output" | "approximateSchemas">;

/** Returns the arguments to send. */
export function checkArgs(validators: Validators, schemas: Schemas, args: unknown, label: string): unknown {
  assertExactJson(args, "args");
  // An unusable output schema must fail the call before the command runs.
  compileBeforeSending(validators, schemas.output);
  if (schemas.approximateSchemas?.includes(schemas.input.digest)) return args;
  const schema = compileBeforeSending(validators, schemas.input);
  const sent = orEmptyObject(schema, args);
  if (precheck(schema, sent).length === 0) return sent;
  // Check again without the properties that are `undefined`, which are not sent.
  const problems = precheck(schema, JSON.parse(JSON.stringify(sent ?? null)));
  if (problems.length === 0) return sent;
  const summary = problems.map(({ path, message }) => `${path || "/"} ${message}`).join("; ");
  throw badRequest(
    `invalid arguments for ${label}: ${summary}`,
    "run cotal describe ENDPOINT COMMAND to see its input schema",
  );
}

function compileBeforeSending(validators: Validators, closure: SchemaClosure): CompiledSchema {
  try {
    return validators.of(closure);
  } catch (thrown) {
    throw withOutcome(toCotalError(thrown), Outcome.NotExecuted);
  }
}

/** Returns the error for a reply that violates the contract. */
export function replyViolation(
  validators: Validators,
  { output, approximateSchemas }: Schemas,
  data: unknown,
  label: string,
): CotalError | undefined {
  const [problem] = approximateSchemas?.includes(output.digest) ? [] : precheck(validators.of(output), data);
  if (problem === undefined) return undefined;
  return new CotalError(
    ErrorCode.ContractMismatch,
    `the reply from ${label} does not match its contract: ${problem.path || "/"} ${problem.message}`,
    { outcome: Outcome.Executed, next: "the command ran; report this to the endpoint's operator" },
  );
}
