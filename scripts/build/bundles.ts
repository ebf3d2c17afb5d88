/**
 * The JavaScript bundles of the package.
 *
 * Code that uses `import.meta` to find other files must end up one directory below the output root, as it is in the
 * source (launcher/program-path.ts).
 */
import { globSync } from "node:fs";
import { basename, isAbsolute, join } from "node:path";
import { type RolldownOutput, build } from "rolldown";
import { COMMAND_GROUPS } from "../../cli/command-table.ts";
import { lazyImports } from "./lazy-imports.ts";

export const ROOT = join(import.meta.dirname, "..", "..");

const COMMON = { cwd: ROOT, platform: "node", transform: { target: "node20" } } as const;

/** Modules that are slow to load and that most commands import without using. */
const RARELY_USED = ["ajv/dist/2020.js", "re2js", "node:child_process", "node:https", "node:readline"];

/**
 * Bundles the CLI and its dependencies into one CommonJS script, the only format for which Node 20 offers V8's code
 * cache. Each command is still evaluated on demand. Returns the bundled files.
 */
export async function bundleCli(dir: string): Promise<string[]> {
  const bundle = await build({
    ...COMMON,
    input: "./cli/main.ts",
    // Large, and imported only when a proxy is configured.
    external: ["undici"],
    plugins: [lazyImports(RARELY_USED)],
    output: {
      dir,
      entryFileNames: "cli/bundle-[hash].cjs",
      format: "cjs",
      strict: true,
      codeSplitting: false,
      dynamicImportInCjs: false,
      // Node decodes an ASCII file much faster than one with any other character.
      minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
      comments: { legal: true, annotation: false, jsdoc: false },
    },
  });
  const commands = Object.values(COMMAND_GROUPS).flatMap((entries) => entries.map(({ name }) => name));
  const define = { BUNDLE: JSON.stringify(basename(bundle.output[0].fileName)), COMMANDS: JSON.stringify(commands) };
  await build({
    ...COMMON,
    input: { "cli/main": "./cli/bundle-loader.ts" },
    transform: { ...COMMON.transform, define },
    output: { dir },
  });
  return inputFiles(bundle);
}

/** Bundles the programs that `cotal up` starts, with their dependencies. Returns the bundled files. */
export async function bundleServices(dir: string): Promise<string[]> {
  const files = ["launcher/background-main.ts", ...globSync("services/**/main.ts", { cwd: ROOT })];
  const input = Object.fromEntries(files.map((file) => [file.replace(/\.ts$/, ""), `./${file}`]));
  return inputFiles(await build({ ...COMMON, input, output: { dir, chunkFileNames: "chunks/[name]-[hash].js" } }));
}

/**
 * Bundles the exports together, so that they share one `CotalError` class. Dependencies stay external, so that the
 * application can share zod and nats.js with them.
 */
export async function bundleLibrary(dir: string): Promise<void> {
  await build({
    ...COMMON,
    input: globSync("exports/source/*.ts", { cwd: ROOT }).map((file) => `./${file}`),
    external: (id) => !id.startsWith(".") && !isAbsolute(id),
    output: { dir: join(dir, "lib") },
  });
}

/** Bundles the console's server and builds its web application. Returns the bundled files. */
export async function bundleConsole(dir: string): Promise<string[]> {
  const vite = await import("vite");
  const web = await vite.build({
    root: join(ROOT, "console", "web"),
    configLoader: "native",
    build: { outDir: join(dir, "console", "assets") },
  });
  const server = await build({
    ...COMMON,
    input: { "console/server/main": "./console/server/main.ts" },
    // Only a checkout imports Vite.
    external: ["undici", "vite"],
    output: { dir, codeSplitting: false },
  });
  return [web as RolldownOutput, server].flatMap(inputFiles);
}

function inputFiles({ output }: RolldownOutput): string[] {
  return output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
}
