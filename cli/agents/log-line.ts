/** Formats an entry of an agent's log as a JSON item and as text. */
import type { LogEntry } from "../../shared/agents/contract/manager-shapes.ts";
import type { Item } from "../core/output/output.ts";
import { indented } from "../core/output/text.ts";
import { isoTimestamp } from "../core/output/time.ts";

/** Returns a `logLine` that starts the text with a heading whenever the entry is for other work than the one before. */
export function logLinesWithHeadings(): typeof logLine {
  let last = "";
  return (entry) => {
    const [item, text] = logLine(entry);
    const heading = entry.requester === undefined ? "" : `${entry.request ?? "a message"} for ${entry.requester}`;
    const isNew = heading !== last;
    last = heading;
    return [item, isNew ? `-- ${heading || "the agent itself"}\n${text}` : text];
  };
}

export function logLine({ kind: type, ...entry }: LogEntry): [Item, string] {
  const prefix = `${new Date(entry.at).toTimeString().slice(0, 8)} ${type.padEnd(10)} `;
  return [{ kind: "log", type, ...entry, at: isoTimestamp(entry.at) }, indented(prefix + entry.text, prefix.length)];
}
