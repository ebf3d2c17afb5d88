/** Works out which labels an event of Gitea added. Gitea sends all of an issue's labels, whichever one changed. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { readStored } from "../files.ts";
import { type ForgeEvent, addedLabels, issueKey } from "./issue.ts";

/** Each label, with the digest of the delivery that first had it. A repeat of that delivery thus still adds it. */
const History = z.array(z.tuple([z.string(), z.string()]));

/** Records the issue's labels in `folder`, and returns the event with the added ones in `changes`. */
export function trackLabels(folder: string, event: ForgeEvent, digest: string): ForgeEvent {
  const issue = issueKey(event);
  if (issue === undefined || event.changes?.added_labels !== undefined) return event;
  const file = join(folder, digestHex(digestOf(issue)));
  // This event still lists the labels that were removed.
  if (event.action === "label_cleared") rmSync(file, { force: true });
  if (event.action !== "label_updated") return event;
  const before = new Map(readStored(file, History));
  const history = addedLabels(event).map((name) => [name, before.get(name) ?? digest] as const);
  writePrivate(file, JSON.stringify(history));
  return { ...event, changes: { added_labels: history.flatMap(([name, first]) => (first === digest ? name : [])) } };
}
