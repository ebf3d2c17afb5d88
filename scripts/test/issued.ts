/**
 * Checks that every credential issued during a test run has a ledger row (§13.1).
 * test/support/harness/issued-audit.ts records the credentials and rows of each test space.
 *
 * Invariants
 * 1. The list of admitted connections comes from the broker, not from the service that is being audited.
 * 2. A credential that could not be looked up is counted, but is not a failure. Its broker had stopped, its row had
 *    expired, or it connected while the rows were read.
 */
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";

/** Extension of files with one line per issued credential: its key, space and holder. */
export const ISSUED = ".issued";
/** Extension of files with one line per lookup: the credential's key and, if found, its ledger key. */
export const ROWS = ".rows";

export type IssuedAudit = {
  /** Key and holder of each credential that has no row. */
  readonly unrecorded: readonly string[];
  readonly issued: number;
  readonly unchecked: number;
};

export const lineOf = (...words: readonly string[]): string => `${words.join(" ")}\n`;

export function auditIssued(folder: string): IssuedAudit {
  const lines = (extension: string): [string, string][] =>
    readdirSync(folder)
      .filter((name) => name.endsWith(extension))
      .flatMap((name) => readFileSync(join(folder, name), "utf8").split("\n").filter(Boolean))
      .map((line) => {
        const at = line.indexOf(" ");
        return at === -1 ? [line, ""] : [line.slice(0, at), line.slice(at + 1)];
      });
  const issued = new Map(lines(ISSUED));
  const rows = new Map<string, string>();
  // One successful lookup is enough, because rows can be pruned later.
  for (const [key, row] of lines(ROWS)) if (!rows.get(key)) rows.set(key, row);
  const unrecorded = [...issued].flatMap(([key, holder]) => (rows.get(key) === "" ? [`${key} (${holder})`] : []));
  return { unrecorded, issued: issued.size, unchecked: [...issued.keys()].filter((key) => !rows.has(key)).length };
}
