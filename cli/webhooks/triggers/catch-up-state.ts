/** Stores from when a trigger's labels count, and how far each repository's have been read. */
import { join } from "node:path";
import { z } from "zod";
import type { SpaceLocation } from "../../../launcher/stack/notifier.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { readStored } from "../files.ts";
import { type Trigger, triggerPaths } from "./store.ts";

/** Labels are read again for this long, because the forge's clock may differ, and its lists may lag. */
const OVERLAP_MS = 600_000;

/** `terms` identifies the labels and senders that have applied `since` then. */
const Start = z.object({ terms: z.string(), since: z.number() });
/** Every label that was added before `handledUntil` has been dealt with. `problem` says why the last read failed. */
const Position = z.object({ handledUntil: z.number(), problem: z.string().optional() });
export type Position = z.infer<typeof Position>;

/** Whether the trigger starts a run when an issue gets a label. */
export const watchesLabels = ({ labels, events }: Trigger): boolean =>
  labels !== undefined && events.some((event) => event === "issues.labeled" || event === "issues");

const fileOf = (location: SpaceLocation, { name }: Trigger, file: string): string =>
  join(triggerPaths(location, name).catchUp, file);
const positionFile = (location: SpaceLocation, trigger: Trigger, repository: string): string =>
  fileOf(location, trigger, digestHex(digestOf(repository.toLowerCase())));

/** Returns the time from which labels count. That is now, unless the trigger has had these labels and senders before. */
export function startCountingLabels(location: SpaceLocation, trigger: Trigger): number {
  const file = fileOf(location, trigger, "start.json");
  const { labels = [], senders } = trigger;
  const terms = JSON.stringify([watchesLabels(trigger), labels.toSorted(), senders.toSorted()]).toLowerCase();
  const stored = readStored(file, Start);
  if (stored?.terms === terms) return stored.since;
  // A forge's times are whole seconds.
  const since = Math.floor(Date.now() / 1000) * 1000;
  writePrivate(file, JSON.stringify({ terms, since }));
  return since;
}

/** Returns `undefined` if the repository's labels have never been read. */
export const readPosition = (location: SpaceLocation, trigger: Trigger, repository: string): Position | undefined =>
  readStored(positionFile(location, trigger, repository), Position);

export function savePosition(location: SpaceLocation, trigger: Trigger, repository: string, position: Position): void {
  writePrivate(positionFile(location, trigger, repository), JSON.stringify(position));
}

/** Returns the time of the earliest label that may still need a run. */
export function unhandledSince(location: SpaceLocation, trigger: Trigger, repository: string): number {
  const { handledUntil = 0 } = readPosition(location, trigger, repository) ?? {};
  return Math.max(startCountingLabels(location, trigger), handledUntil - OVERLAP_MS);
}
