/** Recognises the failures of a forge that pass without anyone changing Cotal's settings. */
import { ForgeError } from "../../forge/http.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { GitError } from "../processes/git.ts";
import { mayForgeRecover } from "../../forge/outage.ts";

/** Git exits with 128 for any failure, so only its text tells. These start the lines of curl, SSH and Git LFS. */
const TRANSPORT_LINE =
  /^(?:fatal: unable to access|error: RPC failed|ssh:|kex_exchange_identification:|Connection |batch response:|LFS:)/;
const TEMPORARY_CAUSES = [
  /(?:returned error:|HTTP) (?:5\d\d|408|429)\b|server error/i,
  /could not resolve|no such host|(?:failed to|couldn't) connect|unreachable|no route to host/i,
  /connection (?:was )?(?:refused|reset|closed|died)|empty reply|(?:recv|send) failure|broken pipe/i,
  /timed out|timeout|too slow|transfer closed|not closed cleanly|non-properly terminated|SSL_ERROR_SYSCALL|\bEOF\b/i,
];

export const isRateLimit = (thrown: unknown): boolean => thrown instanceof ForgeError && thrown.status === 429;

export function isOutage(thrown: unknown): thrown is CotalError {
  if (thrown instanceof ForgeError) return mayForgeRecover(thrown);
  if (!(thrown instanceof GitError)) return false;
  const lines = thrown.output.split("\n").filter((line) => TRANSPORT_LINE.test(line));
  // A repository's name could contain one of the words.
  const withoutUrls = lines.map((line) => line.replaceAll(/https?:\/\/\S+/g, ""));
  return withoutUrls.some((line) => TEMPORARY_CAUSES.some((cause) => cause.test(line)));
}

/** For `catch`: turns an outage into `undefined`. */
export function unlessOutage(thrown: unknown): undefined {
  if (!isOutage(thrown)) throw thrown;
}

/** For a caller that decides itself whether to wait: an outage is `unavailable` for Git, as it is for the API. */
export function withOutageCode(thrown: unknown): unknown {
  if (thrown instanceof GitError && isOutage(thrown))
    return new CotalError(ErrorCode.Unavailable, thrown.message, { next: "check the forge and its address" });
  return thrown;
}
