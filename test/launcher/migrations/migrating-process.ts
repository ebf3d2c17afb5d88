/**
 * Usage: migrating-process.ts STATE [N]
 * Migrates a state directory and the key folders of its space `main`, as the launcher and the trust program do. Prints its
 * changes of files. With `N`, it kills itself just before the change with that index.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { upgradeState } from "../../../launcher/migrations/upgrade.ts";
import { migrateKeyFolders } from "../../../services/trust/migrations/list.ts";

const [state = "", killAt] = process.argv.slice(2);
const changes: string[] = [];

function countCalls(module: object, names: readonly string[]): void {
  for (const name of names) {
    const original = module[name];
    module[name] = (...args: unknown[]) => {
      if (String(changes.length) === killAt) process.kill(process.pid, "SIGKILL");
      changes.push(`${name} ${String(args[0]).slice(state.length)}`);
      return original(...args);
    };
  }
}
countCalls(fs, ["writeFileSync", "renameSync", "rmSync"]);
countCalls(fs.promises, ["cp", "rename"]);
syncBuiltinESMExports();

await upgradeState({ state, report: () => undefined, signal: new AbortController().signal });
await migrateKeyFolders({ state, space: "main" });
console.log(JSON.stringify(changes));
