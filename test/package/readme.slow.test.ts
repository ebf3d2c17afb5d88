import { cpSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { sharedTarball } from "../support/programs/installed-package.ts";
import { newUser, readmeLine } from "./readme.ts";

test("a tarball lands a task by the README's lines, without scripts or downloads", { timeout: 900_000 }, async () => {
  const { home, shell, expectTaskLands } = await newUser();
  cpSync(await sharedTarball(home), join(home, `cotal-${manifest.version}.tgz`));
  await shell(`npm_config_ignore_scripts=true ${readmeLine("npm install --global ./")}`);
  expect(await expectTaskLands()).not.toContain("Downloading");
  // Earlier manuals wrote npx cotal, which must find this installation.
  expect(await shell("npx --no --offline -- cotal broker show")).toContain(join(home, "global"));
});
