/** Locates and runs Cotal's programs. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";

const ROOT = join(import.meta.dirname, "..", "..", "..");

/** Names the directory that global-setup.ts built the programs into. */
export const BUILD_DIRECTORY = "COTAL_TEST_BUILD";

/** Set by a benchmark that points `BUILD_DIRECTORY` into an installed package. */
export const INSTALLED = "COTAL_TEST_IS_INSTALLED";

export const isInstalled = (): boolean => process.env[INSTALLED] !== undefined;

/** Throws if the module has moved, because a child process that imports it would fail with a less clear error. */
export function sourceFile(name: string): string {
  const file = join(ROOT, `${name}.ts`);
  if (!existsSync(file)) throw new Error(`${name}.ts does not exist`);
  return file;
}

/** Returns the file of a program such as `cli/main`: the bundle if there is a build, and otherwise the source. */
export function programFile(name: string): string {
  const build = process.env[BUILD_DIRECTORY];
  return build === undefined ? sourceFile(name) : join(build, `${name}.js`);
}

/** Runs a command of the trust program and returns its output. Throws, with the output, if it fails. */
export async function runTrust(state: string, command: string, args: readonly string[]): Promise<string> {
  const argv = [programFile("services/trust/main"), command, "--state", state, ...args];
  return (await execa(process.execPath, argv, { stdin: "ignore" })).stdout;
}
