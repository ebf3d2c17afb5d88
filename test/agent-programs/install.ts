/** Installs the third-party agent programs that these tests run. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { certificateEnv } from "../support/harness/certificates.ts";

const FLAGS = ["--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund"];

/**
 * Installs the dependencies of `directory`, unless that has been done, and returns its `node_modules`.
 * Test files that run at the same time wait for each other.
 */
export async function installAgents(directory = import.meta.dirname): Promise<string> {
  const manifest = join(directory, "package.json");
  const installed = join(directory, "node_modules", "installed.json");
  const wanted = readFileSync(manifest, "utf8");
  if (!existsSync(installed) || readFileSync(installed, "utf8") !== wanted) {
    await execa("flock", [directory, "npm", "install", ...FLAGS], { cwd: directory, env: certificateEnv() });
    writeFileSync(installed, wanted);
  }
  return join(directory, "node_modules");
}
