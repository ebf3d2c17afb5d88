/** Makes pnpm accept a copied `node_modules`. */
import { join } from "node:path";
import { parse as parseYaml, stringify as stringifyYaml } from "yaml";
import { MAX_LOCKFILE_BYTES, readText } from "../../../setup/files.ts";
import { type NodeProject, withoutHookInstallers } from "../../../setup/node-project.ts";
import type { Site } from "../../../setup/site.ts";
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { unlessFailing } from "../../../../shared/core/files.ts";
import { writeFile } from "../run.ts";

/**
 * pnpm records the store from which it installed, and `pnpm add` refuses to use another. A worktree has another if it
 * is in a sandbox or on another disk. The copied files do not depend on the store, so only the record has to change.
 */
export async function adoptPnpmModules(site: Site, { root, command }: NodeProject): Promise<void> {
  const file = join(root, "node_modules/.modules.yaml");
  const text = readText(site.path, file, MAX_LOCKFILE_BYTES);
  // Newer versions write JSON to this file.
  const json = parseJson(text);
  const record: unknown = json ?? unlessFailing((): unknown => parseYaml(text));
  if (!isObject(record)) return;
  const options = { cwd: join(site.path, root), variables: withoutHookInstallers(site) };
  const { ok, stdout } = await site.run([...command, "store", "path"], options);
  const storeDir = stdout.trim().split("\n").at(-1);
  if (!ok || !storeDir || storeDir === record["storeDir"]) return;
  const changed = { ...record, storeDir };
  await writeFile(
    site,
    join(site.path, file),
    isObject(json) ? JSON.stringify(changed, undefined, 2) : stringifyYaml(changed),
  );
}
