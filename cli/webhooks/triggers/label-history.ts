/**
 * Works out which labels an event of Gitea added, by comparing it with the previous one. Gitea sends all of an issue's
 * labels, whichever one changed. This decides only where `catch-up.ts` cannot ask the forge.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { readStored } from "../files.ts";
import { type ForgeEvent, addedLabels, issueKey } from "./issue.ts";

/** Each label, with the digest of the delivery that first had it. A repeat of that delivery thus still adds it. */
const History = z.array(z.tuple([z.string(), z.string()]));

const fileOf = (folder: string, issue: string): string => join(folder, digestHex(digestOf(issue)));

/** Records the issue's labels in `folder`, and returns the event with the added ones in `changes`. */
export function trackLabels(folder: string, event: ForgeEvent, digest: string): ForgeEvent {
  const issue = issueKey(event);
  if (issue === undefined || event.changes?.added_labels !== undefined) return event;
  const file = fileOf(folder, issue);
  // This event still lists the labels that were removed.
  if (event.action === "label_cleared") rmSync(file, { force: true });
  if (event.action !== "label_updated") return event;
  const before = readHistory(file);
  const names = addedLabels(event).map((name) => name.toLowerCase());
  // When the API replaces the labels, the event lists none, whichever remain.
  if (names.length === 0 && before.size > 1) return { ...event, changes: { added_labels: [] } };
  const history = names.map((name) => [name, before.get(name) ?? digest] as const);
  writePrivate(file, JSON.stringify(history));
  return { ...event, changes: { added_labels: history.flatMap(([name, first]) => (first === digest ? name : [])) } };
}

function readHistory(file: string): Map<string, string> {
  return new Map(readStored(file, History)?.map(([name, first]) => [name.toLowerCase(), first]));
}
