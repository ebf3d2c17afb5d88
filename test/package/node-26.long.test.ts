/** The installed package on Node 26, which Homebrew installs. The other tests of the package use the machine's Node. */
import { globSync, readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { createGitUrl } from "../support/programs/installed-package.ts";
import { installLine, newUser } from "./new-user.ts";

const { NODE_26_BIN, CI } = process.env;
/** Node starts each of its warnings with this, as in `(node:123) [DEP0190] DeprecationWarning`. */
const NODE_WARNING = /^.*\(node:\d+\).*$/gm;

test.runIf(NODE_26_BIN !== undefined || CI !== undefined)(
  "on Node 26, a clone is installed and lands a task, and Node prints no warning",
  { timeout: 900_000 },
  async () => {
    if (NODE_26_BIN === undefined) throw new Error("Node 26 is not installed; set NODE_26_BIN");
    vi.stubEnv("PATH", `${dirname(NODE_26_BIN)}${delimiter}${process.env["PATH"]}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const { home, shell, expectTaskLands } = await newUser();
    expect(await shell("node --version")).toMatch(/^v26\./);
    expect(await shell(`node --eval 'process.emitWarning("example")' 2>&1`)).toMatch(NODE_WARNING);

    await createGitUrl(home);
    await shell(installLine("npm install --global --install-links"), join(home, "checkout"));
    const shown = await expectTaskLands();

    const logs = globSync(join(home, ".local/state/cotal/**/*.log")).map((file) => readFileSync(file, "utf8"));
    expect(logs).not.toEqual([]);
    expect([shown, ...logs].join("\n").match(NODE_WARNING)).toBeNull();
    // A code cache is named after the Node that wrote it.
    const caches = globSync(join(home, "global/lib/node_modules/cotal/dist/**/*.cache"));
    expect(caches).toContainEqual(expect.stringContaining("manager"));
    expect(caches.filter((file) => !file.includes(".v26."))).toEqual([]);
  },
);
