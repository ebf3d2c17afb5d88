/**
 * Builds the package into `dist/`, or into the directory given with `--out`.
 * With `--js-only` it builds just the programs, which is enough for tests that start them.
 */
import { execFileSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { builtinPublication, publicationFile } from "../services/provisioner/endpoints/builtin-artifacts.ts";
import { BUILTIN_CLUSTERS } from "../shared/profiles/builtin-contracts.ts";
import { SHARED_FILES } from "../shared/workflows/client/built-in.ts";
import { bundleBroker } from "./build/broker.ts";
import { ROOT, bundleCli, bundleConsole, bundleLibrary, bundleServices } from "./build/bundles.ts";
import { licenseNotices } from "./build/notices.ts";
import { copyScripts } from "./build/scripts.ts";

const { values } = parseArgs({ options: { "js-only": { type: "boolean" }, out: { type: "string" } } });
const dir = resolve(values.out ?? join(ROOT, "dist"));

if (values.out === undefined) rmSync(dir, { recursive: true, force: true });
const bundledFiles = (await Promise.all([bundleCli(dir), bundleServices(dir)])).flat();
copyScripts(dir);
// Workflows ship as source, because the workflow host interprets them.
for (const path of ["workflows", ...SHARED_FILES, "examples/workflows"])
  cpSync(join(ROOT, path), join(dir, path), { recursive: true, filter: (file) => !file.endsWith("tsconfig.json") });
for (const endpoint of new Set(BUILTIN_CLUSTERS.map((cluster) => cluster.endpoint))) {
  const file = join(dir, publicationFile(endpoint));
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify(builtinPublication(endpoint)));
}

if (values["js-only"] !== true) {
  await bundleLibrary(dir);
  bundledFiles.push(...(await bundleConsole(dir)));
  emitDeclarations();
  writeFileSync(join(dir, "THIRD-PARTY-NOTICES.txt"), licenseNotices(bundledFiles, await bundleBroker(dir)));
}

function emitDeclarations(): void {
  const tsc = join(ROOT, "node_modules", "typescript", "bin", "tsc");
  const emit = ["--noEmit", "false", "--declaration", "--emitDeclarationOnly", "--outDir", join(dir, "types")];
  // `npm run check` checks the types. With several checkers, each would infer the same ones again.
  const options = [...emit, "--noCheck", "--checkers", "1"];
  for (const config of ["tsconfig.declarations.json", "workflows/tsconfig.json"])
    execFileSync(process.execPath, [tsc, "-p", join(ROOT, config), ...options], { stdio: "inherit" });
  // A doc comment names a manual page by its path in the package. An editor needs a link relative to the file.
  for (const file of globSync(join(dir, "types", "**", "*.d.ts"))) {
    const root = relative(dirname(file), dirname(dir));
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(/@see (docs\/\S+)/g, `@see [$1](${root}/$1)`));
  }
}
