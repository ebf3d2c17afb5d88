/** Brings an extracted release up to this checkout. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { checkout } from "../../support/programs/documented.ts";

const SOURCE_FOLDERS = ["cli", "coding", "console", "exports", "launcher", "services", "shared"];

/** Does what `git pull` does: the deployment's own files stay. */
export function updateCheckout(root: string): void {
  const current = checkout();
  // An earlier release lacks some of them.
  for (const name of [...SOURCE_FOLDERS, "node_modules"]) rmSync(join(root, name), { recursive: true, force: true });
  cpSync(current.root, root, {
    recursive: true,
    verbatimSymlinks: true,
    filter: (path) => !path.includes("/deploy/helm"),
  });
  current.remove();
}
