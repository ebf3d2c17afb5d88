/** npm's `prepare` hook, in a package whose build only writes a file. git-url.long.test.ts does the real build. */
import { cpSync, existsSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { scratchDirectory } from "../compat/release.ts";
import { commitToRepository, installInEmptyProject } from "../support/installed-package.ts";

test("installing from a git URL builds the package", { timeout: 300_000 }, async () => {
  const source = scratchDirectory();
  cpSync(join(import.meta.dirname, "..", "..", "scripts", "prepare.js"), join(source, "scripts", "prepare.js"));
  const build = `import fs from "node:fs"; fs.mkdirSync("dist", { recursive: true }); fs.writeFileSync("dist/built", "");`;
  writeFileSync(join(source, "scripts", "build.ts"), build);
  // The real package gets a Node that runs TypeScript from its development dependencies.
  const scripts = { prepare: `PATH="${dirname(process.execPath)}" ${manifest.scripts.prepare}` };
  const { name, version, type, files } = manifest;
  writeFileSync(join(source, "package.json"), JSON.stringify({ name, version, type, files, scripts }));

  const project = await installInEmptyProject(scratchDirectory(), await commitToRepository(source));
  expect(existsSync(join(project.directory, "node_modules", name, "dist", "built"))).toBe(true);
});
