/** Stores in a manager's data directory whether an unmarked command `teardown` runs by itself. */
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../core/contract/json.ts";
import { readIfThere } from "../../core/files.ts";
import { writePrivateInSharedFolder } from "../../identity/keys/folder.ts";

/** `automatic` is absent until something has decided. */
const TeardownChoice = z.object({ automatic: z.boolean().optional() });
export type TeardownChoice = z.infer<typeof TeardownChoice>;

const fileIn = (data: string): string => join(data, "teardown.json");

/** Returns undefined if there is no file. One that cannot be parsed decides nothing, so the user is asked again. */
export function readTeardownChoice(data: string): TeardownChoice | undefined {
  const text = readIfThere(fileIn(data));
  return text === undefined ? undefined : (TeardownChoice.safeParse(parseJson(text)).data ?? {});
}

export function saveTeardownChoice(data: string, choice: TeardownChoice): void {
  writePrivateInSharedFolder(fileIn(data), JSON.stringify(choice));
}
