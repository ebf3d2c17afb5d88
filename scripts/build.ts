/**
 * Builds the package into `dist/`, or into the directory given with `--out`.
 * With `--js-only` it builds just the programs, which is enough for tests that start them.
 */
import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { bundleBroker } from "./build/broker.ts";
import { ROOT, bundleCli, bundleConsole, bundleLibrary, bundleServices, inputFiles } from "./build/bundles.ts";
import { writeContracts } from "./build/contracts.ts";
import { compileDeclarations } from "./build/declarations.ts";
import { licenseNotices } from "./build/notices.ts";
import { copyScripts } from "./build/scripts.ts";
import { WORKFLOWS_CONFIG } from "./build/workflows-config.ts";
import { copyWorkflows } from "./build/workflows.ts";

const { values } = parseArgs({ options: { "js-only": { type: "boolean" }, out: { type: "string" } } });
const dir = resolve(values.out ?? join(ROOT, "dist"));

if (values.out === undefined) rmSync(dir, { recursive: true, force: true });
const bundledFiles = (await Promise.all([bundleCli(dir), bundleServices(dir).then(inputFiles)])).flat();
copyScripts(dir);
copyWorkflows(dir, "examples/workflows");
writeContracts(dir);

if (values["js-only"] !== true) {
  await bundleLibrary(dir);
  bundledFiles.push(...(await bundleConsole(dir)));
  emitDeclarations();
  writeFileSync(join(dir, "THIRD-PARTY-NOTICES.txt"), licenseNotices(bundledFiles, await bundleBroker(dir)));
}

function emitDeclarations(): void {
  compileDeclarations("tsconfig.declarations.json", join(dir, "types"));
  if (WORKFLOWS_CONFIG !== undefined) compileDeclarations(WORKFLOWS_CONFIG, join(dir, "types"));
  // A doc comment names a manual page by its path in the package. An editor needs a link relative to the file.
  for (const file of globSync(join(dir, "types", "**", "*.d.ts"))) {
    const root = relative(dirname(file), dirname(dir));
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(/@see (docs\/\S+)/g, `@see [$1](${root}/$1)`));
  }
}
