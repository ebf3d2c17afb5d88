/**
 * Recognises a package registry's outage. Package managers have no exit code for it, so only their output tells.
 * That output may also be a task's own, so the wait that follows has a limit.
 */
import { stripVTControlCharacters } from "node:util";
import type { ExecResult } from "../../contract/workspace.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";

/** How each package manager starts to report a download that failed. The cause follows. */
const FAILED_DOWNLOADS: Readonly<Record<string, RegExp>> = {
  npm: /^npm (?:error|ERR!) code E/m,
  pnpm: /\bERR_PNPM_(?:(?:META_)?FETCH_|\w+_NETWORK_ERROR)/,
  yarn: /^error (?:Error: |An unexpected error occurred: ")(?:connect |getaddrinfo |https?:)/m,
  "yarn, if it crashes": /^ResponseError: Request failed "/m,
  "yarn 2 and later": /\bYN00(?:01|35): /,
  bun: /^error: (?:GET http|\w+ downloading )/m,
  pip: /^WARNING: Retrying \(Retry\(total=0,|\bMax retries exceeded with url: \/(?:simple|packages)\//m,
  uv: /\bFailed to (?:fetch:|download) (?:`|https?:)/,
  go: /^(?:go: |\S+\.go:\d+:\d+: )\S+@v\S+ (?:reading|Get) /m,
  cargo: /^(?:error: | +)failed to (?:download from|get successful HTTP response from) `/m,
  "cargo's index": /^ +download of \S+ failed$/m,
  bundler: /^Could not (?:fetch specs from|reach host)|\bGem::RemoteFetcher::FetchError\b/m,
  composer: /\bfile could not be downloaded|\bcurl error \d+ while downloading/,
  maven: /\bCould not transfer (?:artifact|metadata) /,
};

/** An unknown host name is not among them, because it is usually a mistake in a manifest. */
const TEMPORARY_CAUSES = [
  /(?:\bE|FETCH_|got | - |status code: |HTTP Status: |Response Code: )(?:50[0234]|429)\b/,
  /Service Unavailable|Bad Gateway|Gateway Time-?out|Internal Server Error|Too Many Requests/i,
  /\bE(?:CONNREFUSED|CONNRESET|TIMEDOUT|AI_AGAIN|NETUNREACH|HOSTUNREACH)\b/,
  /connection ?(?:refused|reset|closed)|(?:could not|couldn't|failed to) connect|unreachable/i,
  /timed out|i\/o timeout|temporary failure in name resolution/i,
];

/** How far after the start of a report its cause may be. */
const REPORT_CHARACTERS = 1000;
const QUOTED_CHARACTERS = 200;
/** Composer breaks the lines of an error in the middle of words, and pads them. */
const PADDED_LINE_BREAK = / {2}\n {2}/g;

type Output = Pick<ExecResult, "stdout" | "stderr">;

/** Returns the start of a package manager's report that it could not reach a registry, if the output has one. */
export function findRegistryOutage({ stdout, stderr }: Output): string | undefined {
  const output = stripVTControlCharacters(`${stdout}\n${stderr}`).replaceAll(PADDED_LINE_BREAK, "");
  for (const pattern of Object.values(FAILED_DOWNLOADS)) {
    const start = output.search(pattern);
    if (start === -1) continue;
    // An address could contain a token, or one of the words.
    const report = output.slice(start, start + REPORT_CHARACTERS).replaceAll(/https?:\/\/\S+/g, "URL");
    const lines = report.split("\n").map((line) => line.trim());
    // Later lines, such as the name of npm's log, differ at each attempt, and would be shown as a new problem.
    for (let count = 1; count <= lines.length; count += 1) {
      const text = lines.slice(0, count).join(" ");
      if (TEMPORARY_CAUSES.some((cause) => cause.test(text))) return keepStart(text, QUOTED_CHARACTERS, "…");
    }
  }
  return undefined;
}

/** A command that installs dependencies has failed. */
export class SetupError extends CotalError {
  /** Set if it could not reach a registry. */
  readonly outage: string | undefined;

  constructor(message: string, next: string, output: Output) {
    super(ErrorCode.FailedPrecondition, message, { next });
    this.outage = findRegistryOutage(output);
  }
}

export const outageOf = (error: unknown): string | undefined =>
  error instanceof SetupError ? error.outage : undefined;
