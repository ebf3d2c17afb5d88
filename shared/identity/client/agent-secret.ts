/**
 * Loads the secret that an agent launched by a manager uses in place of an ID token (§10). A secret file is read for
 * every token exchange, so it can be replaced at any time.
 *
 * Errors never include the secret or any of the file's content.
 */
import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";

/** The agent's secret, or the path of a file that contains it. */
export type AgentSecret = { readonly secretFile: string } | { readonly secret: string };

const MAX_SECRET = 512;
/** Allows for trailing newlines, and reads enough to detect an oversized secret. */
const MAX_FILE = MAX_SECRET + 64;

export function agentSecret(source: AgentSecret): string {
  const [secret, label] =
    "secret" in source ? [source.secret, "the agent's secret"] : [readSecretFile(source.secretFile), source.secretFile];
  if (secret === "") throw invalidSecretError(`${label} is empty`);
  if (secret.length > MAX_SECRET) throw invalidSecretError(`${label} is too long to be an agent's secret`);
  return secret;
}

function readSecretFile(path: string): string {
  let fd: number | undefined;
  try {
    // Without O_NONBLOCK, opening a named pipe blocks until it has a writer.
    fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    if (!fstatSync(fd).isFile()) throw invalidSecretError(`${path} is not a regular file`);
    const bytes = Buffer.alloc(MAX_FILE);
    return bytes.toString("utf8", 0, readSync(fd, bytes, 0, MAX_FILE, 0)).trim();
  } catch (cause) {
    throw cause instanceof CotalError ? cause : invalidSecretError(`cannot read ${path}`, cause);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function invalidSecretError(message: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, message, {
    outcome: Outcome.NotExecuted,
    next: "provide a file that contains only the agent's secret",
    ...(cause === undefined ? {} : { cause }),
  });
}
