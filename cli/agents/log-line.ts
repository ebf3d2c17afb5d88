/** Formats an entry of an agent's log as a JSON item and as text. */
import type { LogEntry } from "../../shared/agents/contract/manager-shapes.ts";
import type { Item } from "../core/output/output.ts";
import { indented } from "../core/output/text.ts";
import { isoTimestamp } from "../core/output/time.ts";

export function logLine({ kind: type, ...entry }: LogEntry): [Item, string] {
  const prefix = `${new Date(entry.at).toTimeString().slice(0, 8)} ${type.padEnd(10)} `;
  return [{ kind: "log", type, ...entry, at: isoTimestamp(entry.at) }, indented(prefix + entry.text, prefix.length)];
}
