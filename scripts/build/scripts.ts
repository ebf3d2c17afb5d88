/** Copies the programs that `shared/core/scripts.ts` loads at run time. They keep their paths from the root. */
import { cpSync, globSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./bundles.ts";

export const listScripts = (): string[] =>
  globSync("{shared,services,launcher,cli,coding}/**/scripts/*.*", { cwd: ROOT });

export function copyScripts(dir: string): void {
  for (const file of listScripts()) cpSync(join(ROOT, file), join(dir, file));
}
