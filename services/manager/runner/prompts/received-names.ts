/** The names of received files. They have the tags of their message, so that they can be erased with it. */
import type { EraseSelection } from "../erase/selection.ts";

export const RECEIVED_PREFIX = "attached-received-";

/** A name must leave room for that of the file itself. */
export const receivedPrefix = (tags: readonly string[]): string =>
  RECEIVED_PREFIX + tags.map((tag) => `${tag.slice(0, 12)}-`).join("");

export function isReceivedFor({ tags, keys }: EraseSelection, name: string): boolean {
  if (!name.startsWith(RECEIVED_PREFIX)) return false;
  const [ownTags = "", ...rest] = name.slice(RECEIVED_PREFIX.length).split("attached-");
  if (ownTags !== "") return tags.some((tag) => ownTags.includes(`${tag.slice(0, 12)}-`));
  // Version 0.7.0 wrote the file's index and the start of its input's key.
  const key = rest.join("attached-").replace(/^\d+-/, "");
  return keys.some((each) => key.startsWith(each.slice(0, 9)));
}
