/**
 * Remembers the delivery service's settings for files and conversations. Any command can start a local space, also from a shell
 * that lacks the variables, and a start with the default retention would remove older files.
 */
import { join } from "node:path";
import { listIfThere, readIfThere } from "../../shared/core/files.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";

const FILE_SETTING = /^COTAL_DELIVERY_(?:FILE_(?:(?:MAX|QUOTA|SPACE)_MIB|RETENTION_SECONDS)|CONVERSATION_SPACE_MIB)$/;

/** It has a file for each variable. */
const directoryOf = (state: string): string => join(state, "broker", "file-settings");

/** Returns the saved values of the variables that are unset or empty. */
export function savedFileSettings(state: string): Record<string, string> {
  const directory = directoryOf(state);
  const names = listIfThere(directory).filter((name) => FILE_SETTING.test(name) && !process.env[name]);
  return Object.fromEntries(names.map((name) => [name, readIfThere(join(directory, name))?.trim() ?? ""]));
}

/** Call it once the delivery service has accepted them, so that an invalid value cannot prevent later starts. */
export function saveFileSettings(state: string): void {
  for (const [name, value] of Object.entries(process.env)) {
    if (FILE_SETTING.test(name) && value) writePrivate(join(directoryOf(state), name), value);
  }
}
