/** Bundles the modules of `cotal-client` for Node. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { type Plugin, build } from "rolldown";
import { ASCII_OUTPUT, COMMON, KERBEROS, ROOT, asciiComments, inputFiles } from "../build/bundles.ts";
import { lazyImports } from "../build/lazy-imports.ts";
import { lazyShapes } from "../build/lazy-shapes.ts";
import { packageOf } from "../check/source.ts";
import { INSTALLED_PACKAGES } from "./packages.ts";

/** Modules that are slow to load, and that a program may never use. */
const LOADED_ON_USE = ["@nats-io/jwt", "ajv/dist/2020.js", "re2js", "node:child_process", "node:http", "node:https"];

/**
 * These are installed for their types, but the bundle has its own copy. Node takes much longer to import
 * their many files, which for Zod include every translation.
 */
const COPIED_PACKAGES = [
  "@nats-io/jetstream",
  "@nats-io/nats-core",
  "@nats-io/nkeys",
  "@nats-io/transport-node",
  "zod",
];

/** The code that exports `z` and reads the application's schemas shares the installed Zod with the application. */
const USES_INSTALLED_ZOD = ["shared/sdk/endpoint/", "shared/endpoints/server/user-schema/"];

const installedPackages: Plugin = {
  name: "installed-packages",
  resolveId(id, importer = "") {
    const name = packageOf(id);
    const isSharedZod = name === "zod" && USES_INSTALLED_ZOD.some((folder) => importer.startsWith(join(ROOT, folder)));
    const isExternal = isSharedZod || (INSTALLED_PACKAGES.includes(name) && !COPIED_PACKAGES.includes(name));
    return isExternal ? { id, external: true } : null;
  },
};

/** Puts everything that the main module imports into one file. */
const SESSION_CHUNK = { name: "session", test: /shared[\\/]sdk[\\/]index\.ts$/ };

/** Bundles the exports together, so that they share one `CotalError` class. Returns the bundled files. */
export async function bundleClient(dir: string): Promise<string[]> {
  const bundle = await build({
    ...COMMON,
    input: globSync("exports/source/*.ts", { cwd: ROOT }).map((file) => `./${file}`),
    external: [KERBEROS],
    plugins: [lazyImports(LOADED_ON_USE), installedPackages, lazyShapes(), asciiComments],
    output: { ...ASCII_OUTPUT, dir: join(dir, "lib"), codeSplitting: { groups: [SESSION_CHUNK] } },
  });
  return inputFiles(bundle);
}
