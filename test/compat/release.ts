/** Runs the first release beside this checkout. It is extracted from git history, so no keys or data are committed. */
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa, execaSync } from "execa";
import { onTestFinished } from "vitest";
import type { Item } from "../support/cli.ts";
import { freePort } from "../support/nats-server.ts";

export const RELEASE = "fa777b2";
export const CHECKOUT = join(import.meta.dirname, "..", "..");

/** False in a shallow clone. Run `git fetch --unshallow` there to enable the tests that need the release. */
export const hasRelease = !execaSync({ cwd: CHECKOUT, reject: false })`git cat-file -e ${RELEASE}`.failed;

/** A directory that is removed after the current test. */
export function scratchDirectory() {
  const directory = mkdtempSync(join(tmpdir(), "cotal-compat-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  return directory;
}

/** Returns the root of a copy of the release, which uses this checkout's dependencies. */
export async function extractRelease() {
  const root = scratchDirectory();
  await execa({ cwd: CHECKOUT, buffer: false })`git archive ${RELEASE}`.pipe`tar -x -C ${root}`;
  symlinkSync(join(CHECKOUT, "node_modules"), join(root, "node_modules"));
  return root;
}

/** The CLI of the source tree at `root`, on one state directory. */
export function cliAt(root: string, state: string) {
  const run = (...args: string[]) =>
    execa(process.execPath, [join(root, "cli", "bin.js"), ...args, "--state", state], { reject: false });
  const json = async (...args: string[]) => {
    const { failed, stdout, message } = await run(...args, "--json");
    if (failed) throw new Error(message);
    return stdout.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as Item]));
  };
  const up = async (...args: string[]) => {
    onTestFinished(async () => void (await run("down")), 60_000);
    const port = String(await freePort());
    await json("up", "--detach", "--port", port, ...args);
    return `127.0.0.1:${port}`;
  };
  return { run, json, up };
}

export type Cli = ReturnType<typeof cliAt>;
