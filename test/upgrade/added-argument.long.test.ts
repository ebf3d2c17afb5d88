/** A copy of this checkout adds an argument to released commands, and the client of each release still calls them. */
import { appendFileSync, cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { matching, textsOf, withDaemons } from "../support/programs/cli.ts";
import { CHECKOUT, RELEASES, type Version, cliAt, hasRelease, installRelease, scratchDirectory } from "./release.ts";

const GROW_READS = `
import { z as zod } from "zod";
import { added as addedLater } from "../../endpoints/contract/schema/added.ts";

READS_CLUSTER.revision += 1;
for (const command of READS_CLUSTER.commands) {
  if (command.input?.shape === undefined) continue;
  command.input = command.input.safeExtend({ later: addedLater(READS_CLUSTER.revision, zod.string()) });
}`;

function nextVersion(): Version {
  const root = scratchDirectory();
  for (const path of ["package.json", "cli", "launcher", "services", "shared"])
    cpSync(join(CHECKOUT.root, path), join(root, path), { recursive: true });
  symlinkSync(join(CHECKOUT.root, "node_modules"), join(root, "node_modules"));
  appendFileSync(join(root, "shared", "spaces", "contract", "reads.ts"), GROW_READS);
  return { root, program: join(root, "cli", "bin.js") };
}

test.runIf(hasRelease)(
  "after an upgrade that adds an argument to every read, each release still reads history",
  async () => {
    const home = scratchDirectory();
    const [current, next] = [cliAt(CHECKOUT, home), cliAt(nextVersion(), home)];
    const history = async (version: Version) => textsOf(await cliAt(version, home).json("history", "general"));
    await current.up(withDaemons());
    await current.json("send", "general", "hello");
    expect(textsOf(await next.json("history", "general"))).toEqual(["hello"]);
    await current.json("down");

    await next.up(withDaemons());
    expect(await next.run("describe", "delivery", "history")).toMatchObject({ stdout: matching(/later/) });
    expect(await history(CHECKOUT)).toEqual(["hello"]);
    for (const release of RELEASES) expect(await history(await installRelease(release))).toEqual(["hello"]);
  },
  480_000,
);
