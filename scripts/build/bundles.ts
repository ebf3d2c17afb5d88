/**
 * The JavaScript bundles of the package.
 *
 * Code that uses `import.meta` to find other files must end up one directory below the output root, as it is in the
 * source (launcher/program-path.ts).
 */
import { globSync } from "node:fs";
import { dirname, isAbsolute, join, relative } from "node:path";
import { type Plugin, type RolldownOutput, build } from "rolldown";
import { COMMAND_GROUPS } from "../../cli/command-table.ts";
import { lazyImports } from "./lazy-imports.ts";
import { lazyShapes } from "./lazy-shapes.ts";

export const ROOT = join(import.meta.dirname, "..", "..");

export const COMMON = { cwd: ROOT, platform: "node", transform: { target: "node26" } } as const;

/** Imported only for a WebSocket address. It looks for optional native modules, which a bundle cannot resolve. */
const WEBSOCKET = "ws";

/** An optional dependency of `https-proxy-agent`, for a kind of login that Cotal does not use. */
export const KERBEROS = "kerberos";

/** Modules that are slow to load and that most commands import without using. */
const RARELY_USED = [
  "ajv/dist/2020.js",
  "mdast-util-from-markdown",
  "mdast-util-gfm",
  "mdast-util-to-markdown",
  "micromark-extension-gfm",
  "re2js",
  "node:child_process",
  "node:https",
  "node:readline",
];

/** Node decodes an ASCII file much faster than one with any other character. */
export const ASCII_OUTPUT = {
  minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
  comments: { legal: true, annotation: false, jsdoc: false },
} as const;

/** `loaders/code-cache.ts` needs CommonJS, because `vm`'s modules need a flag. That rules out top-level `await`. */
const CACHEABLE = { ...ASCII_OUTPUT, format: "cjs", strict: true, dynamicImportInCjs: false } as const;

/** `asciiOnly` leaves licence comments as they are, and one other character doubles the memory of a chunk's source. */
export const asciiComments: Plugin = {
  name: "ascii-comments",
  generateBundle(_options, bundle) {
    const escape = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
    for (const file of Object.values(bundle)) {
      if (file.type === "chunk") file.code = file.code.replaceAll(/[\u0080-\uffff]/g, escape);
    }
  },
};

/** A file in `loaders`, which starts a bundle and decides when to write its code cache. */
type Loader = "cli" | "program" | "image";

/** Bundles the CLI and its dependencies into one script that evaluates commands on demand. Returns the bundled files. */
export async function bundleCli(dir: string, loader: Loader = "cli"): Promise<string[]> {
  const bundle = await build({
    ...COMMON,
    input: { "cli/main": "./cli/main.ts" },
    external: [WEBSOCKET, KERBEROS],
    plugins: [lazyImports(RARELY_USED), lazyShapes()],
    output: { ...CACHEABLE, dir, entryFileNames: "cli/bundle-[hash].cjs", codeSplitting: false },
  });
  await writeLoaders(dir, bundle, loader);
  return inputFiles(bundle);
}

/** The programs that `cotal up` and its daemons start. */
export const servicePrograms = (): string[] => [
  "launcher/background-main.ts",
  ...globSync("services/**/main.ts", { cwd: ROOT }),
];

/** Bundles programs with their dependencies, in chunks that they share. */
export async function bundleServices(
  dir: string,
  files: readonly string[] = servicePrograms(),
  loader: Loader = "program",
): Promise<RolldownOutput> {
  const bundle = await build({
    ...COMMON,
    input: Object.fromEntries(files.map((file) => [file.replace(/\.ts$/, ""), `./${file}`])),
    external: [WEBSOCKET, KERBEROS],
    plugins: [lazyImports(RARELY_USED), lazyShapes(), asciiComments],
    output: {
      ...CACHEABLE,
      dir,
      entryFileNames: ({ name }) => `chunks/${name.replaceAll("/", "-")}-[hash].cjs`,
      chunkFileNames: "chunks/[name]-[hash].cjs",
    },
  });
  await writeLoaders(dir, bundle, loader);
  return bundle;
}

/** For each entry point of a bundle, writes the file that Node starts. */
async function writeLoaders(dir: string, { output }: RolldownOutput, loader: Loader): Promise<void> {
  const commands = Object.values(COMMAND_GROUPS).flatMap((entries) => entries.map(({ name }) => name));
  for (const file of output) {
    if (file.type !== "chunk" || !file.isEntry) continue;
    const bundle = relative(dirname(file.name), file.fileName);
    const define = { BUNDLE: JSON.stringify(bundle), COMMANDS: JSON.stringify(commands) };
    await build({
      ...COMMON,
      input: { [file.name]: `./scripts/build/loaders/${loader}.ts` },
      transform: { ...COMMON.transform, define },
      output: { dir },
    });
  }
}

/**
 * Bundles the exports together, so that they share one `CotalError` class. Dependencies stay external, so that the
 * application can share zod and nats.js with them. The one function of `@exodus/bytes` is copied, because importing
 * that package would load all its codecs.
 */
export async function bundleLibrary(dir: string): Promise<void> {
  await build({
    ...COMMON,
    input: globSync("exports/source/*.ts", { cwd: ROOT }).map((file) => `./${file}`),
    external: (id) => !id.startsWith(".") && !isAbsolute(id) && !id.startsWith("@exodus/bytes"),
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
  return [web as RolldownOutput, await bundleConsoleServer(dir)].flatMap(inputFiles);
}

export function bundleConsoleServer(dir: string): Promise<RolldownOutput> {
  return build({
    ...COMMON,
    input: { "console/server/main": "./console/server/main.ts" },
    // Only a checkout imports Vite.
    external: ["vite", WEBSOCKET, KERBEROS],
    output: { dir, codeSplitting: false },
  });
}

export function inputFiles({ output }: RolldownOutput): string[] {
  return output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
}
