/** Writes and reads the files of test reports. That happens with the check's rights, because it can replace them with links. */
import { join } from "node:path";
import { scratchOf } from "../../../../shared/agents/programs/worktree-folder.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import type { Git } from "../../processes/git.ts";
import type { Producer } from "../../processes/stream-text.ts";

export type Place = { readonly git: Git; readonly checkout: Copy };

const SCRIPTS = "coding/manager/evidence/by-name/scripts";

/** A folder outside the checkout, which the check may write. */
export const folderOf = ({ checkout }: Place): string => join(scratchOf(checkout.path), "test-reports");

export async function emptyFolder(place: Place): Promise<void> {
  await place.git.program(place.checkout.path, ["rm", "-rf", folderOf(place)], { isReadOnly: true });
}

export async function writeFile({ git, checkout }: Place, path: string, input: string): Promise<void> {
  await git.program(checkout.path, shellScript(`${SCRIPTS}/write-file.sh`, path), { input, isReadOnly: true });
}

/** Lists the reports at `paths` in the order of their names. With `marker`, only those that are newer than that file. */
export async function listReports({ git, checkout }: Place, paths: readonly string[], marker = ""): Promise<string[]> {
  const script = shellScript(`${SCRIPTS}/list-reports.sh`, marker, ...paths);
  const listing = (await git.program(checkout.path, script, { isReadOnly: true })) ?? "";
  return [...new Set(listing.split("\0"))].filter((path) => path !== "").toSorted();
}

export function contentOf({ git, checkout }: Place, path: string): Producer {
  return (stream) => git.program(checkout.path, ["cat", path], { ...stream, isReadOnly: true });
}
