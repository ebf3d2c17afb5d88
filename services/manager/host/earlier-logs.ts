/**
 * The logs of a team's ended agents, by name. `cotal team up` replaces an agent whose settings have changed, and its
 * operator still needs the earlier entries. They are kept outside the successor's directory, so its model never gets them.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { makeFolderDurably, removeDurably } from "../../../shared/core/durable-files.ts";
import type { TranscriptEntry } from "../runner/control/protocol.ts";
import { parseOwn, readOptional, replaceFile } from "../runner/files.ts";
import { MAX_FILE_BYTES } from "../runner/transcript.ts";

/** `address` is the agent's `owner.actor`. */
export type EarlierLog = { readonly agentId: string; readonly address: string; readonly entries: TranscriptEntry[] };
type Named = { readonly owner: string; readonly name: string };

const MAX_BYTES = 2 * MAX_FILE_BYTES;
const fileNameOf = ({ owner, name }: Named): string => `${owner}.${name}.json`;

export class EarlierLogs {
  readonly #folder: string;

  constructor(data: string) {
    this.#folder = join(data, "earlier-logs");
  }

  /** Oldest first. The sequence numbers continue from one agent to the next. */
  of(agent: Named): EarlierLog[] {
    return this.#read(fileNameOf(agent));
  }

  /** Drops the oldest entries that no longer fit. Safe to repeat. */
  add(agent: Named, log: EarlierLog): void {
    const earlier = this.of(agent);
    if (earlier.some(({ agentId }) => agentId === log.agentId)) return;
    let bytes = 0;
    const fits = (entry: TranscriptEntry): boolean => (bytes += Buffer.byteLength(JSON.stringify(entry))) <= MAX_BYTES;
    const newestFirst = [...earlier, { ...log, entries: continuing(earlier, log.entries) }].toReversed();
    const kept = newestFirst.map((each) => ({ ...each, entries: each.entries.toReversed().filter(fits).toReversed() }));
    makeFolderDurably(this.#folder);
    this.#write(fileNameOf(agent), kept.filter(({ entries }) => entries.length > 0).toReversed());
  }

  keepOnly(agents: readonly Named[]): void {
    const kept = new Set(agents.map(fileNameOf));
    for (const name of this.#names()) if (!kept.has(name)) removeDurably(join(this.#folder, name));
  }

  /** `change` returns its argument to leave a log as it is. */
  rewrite(change: (log: EarlierLog) => EarlierLog): void {
    for (const name of this.#names()) {
      const logs = this.#read(name);
      const changed = logs.map(change);
      if (changed.some((log, index) => log !== logs[index])) this.#write(name, changed);
    }
  }

  #names(): string[] {
    return existsSync(this.#folder) ? readdirSync(this.#folder) : [];
  }

  #read(name: string): EarlierLog[] {
    return parseOwn<EarlierLog[]>(readOptional(join(this.#folder, name))) ?? [];
  }

  #write(name: string, logs: readonly EarlierLog[]): void {
    replaceFile(join(this.#folder, name), JSON.stringify(logs));
  }
}

/** Numbers an agent's own entries after those of its predecessors. */
export function continuing(earlier: readonly EarlierLog[], entries: readonly TranscriptEntry[]): TranscriptEntry[] {
  const last = earlier.at(-1)?.entries.at(-1)?.seq ?? 0;
  return entries.map((entry) => ({ ...entry, seq: last + entry.seq }));
}
