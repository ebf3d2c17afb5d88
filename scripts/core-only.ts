/**
 * `node scripts/core-only.ts`: shows that the core works without its application. In a copy of the checkout that lacks
 * `coding`, it checks the types, runs the tests of `npm test`, and runs the README's demo.
 */
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { ensureBroker } from "../launcher/broker/install.ts";
import { copyCore } from "./core-only/copy.ts";

using temporary = mkdtempDisposableSync(join(tmpdir(), "cotal-core-"));
const [copy, home] = [join(temporary.path, "checkout"), join(temporary.path, "home")];
const root = join(import.meta.dirname, "..");
copyCore(root, copy);

// A test run that has started this script must not pass on its own build, which has coding.
const ownEnv = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:COTAL_|VITEST)/.test(name)));
const inCopy = execa({ cwd: copy, env: ownEnv, extendEnv: false, preferLocal: true, stdio: "inherit" });
await inCopy`tsc --noEmit -p tsconfig.source.json`;
await inCopy`tsc -p console/web`;
// Some tests list the files that Git knows or read earlier releases, and others compare the generated pages with the source.
await inCopy`git init --quiet`;
await inCopy`git fetch --quiet --update-shallow ${root} HEAD`;
await inCopy`${process.execPath} scripts/generate.ts`;
await inCopy`${process.execPath} scripts/test.ts`;

const project = join(home, "demo");
mkdirSync(project, { recursive: true });
const broker = await ensureBroker(process.env, console.error);
const env = { PATH: process.env["PATH"], HOME: home, NATS_SERVER_BIN: broker.path };
const asUser = execa({ cwd: project, env, extendEnv: false, stdio: ["ignore", "inherit", "inherit"] });
const cotal = [process.execPath, join(copy, "cli", "bin.js")];
try {
  await asUser`${cotal} init --demo`;
  await asUser`${cotal} ask lead ${"Where is order 17?"} --wait`;
} finally {
  await asUser`${cotal} down`;
}
