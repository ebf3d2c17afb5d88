/**
 * Spaces that were added to a running Compose deployment. A change to `COTAL_SPACES` would recreate every daemon's
 * container, so such a space is marked in its key folders instead, by a file with the port of its loopback exchange.
 */
import { keyFolder, spacesWithKeys } from "./daemon-folder.ts";
import type { DaemonName } from "./daemons.ts";

/** In a list of spaces, matches every added space. */
export const ADDED_SPACES = "+";
export const ADDED_FILE = "added.port";

function parsePort(text: string): number {
  if (!/^\d{1,5}$/.test(text)) throw new TypeError("malformed");
  return Number(text);
}

/** Returns undefined unless the space is an added one. `keys` is the pattern of the daemon's key folders. */
export const addedPort = (daemon: DaemonName, keys: string, space: string): number | undefined =>
  keyFolder(daemon, keys, space).readOptional(ADDED_FILE, parsePort)[0];

/** A damaged file is reported only when its space is opened, so that it does not affect the others. */
export const addedSpaces = (daemon: DaemonName, keys: string): string[] =>
  spacesWithKeys(keys).filter((space) => keyFolder(daemon, keys, space).readOptional(ADDED_FILE, String).length > 0);

/** Replaces `+` by the spaces that have been added so far. */
export const withAddedSpaces = (daemon: DaemonName, keys: string, spaces: readonly string[]): string[] =>
  spaces.flatMap((space) => (space === ADDED_SPACES ? addedSpaces(daemon, keys) : [space]));
