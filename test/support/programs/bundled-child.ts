/** Bundles a test's own program. Bundling takes about as long as three starts from source, so it suits repeated starts. */
import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { ensureDirectory } from "../harness/cached-directory.ts";
import { BUILD_DIRECTORY } from "./programs.ts";

/** Each module keeps its own `import.meta`, so it finds the same files and addons as it does from source. */
function withOwnLocation(code: string, file: string): string {
  const meta = { url: pathToFileURL(file).href, filename: file, dirname: dirname(file) };
  return code.replaceAll(/\bimport\.meta\.(url|filename|dirname)\b/g, (_all, key: keyof typeof meta) =>
    JSON.stringify(meta[key]),
  );
}

/** Returns the file to run for `source`, which is bundled once per test run. Outside a test run, that is `source`. */
export async function bundledChild(source: string): Promise<string> {
  const build = process.env[BUILD_DIRECTORY];
  if (build === undefined) return source;
  const directory = join(build, "children", createHash("sha256").update(source).digest("hex").slice(0, 16));
  await ensureDirectory(directory, async (staged) => {
    const rolldown = await import("rolldown");
    await rolldown.build({
      input: { child: source },
      platform: "node",
      // It looks for optional native modules, which a bundle cannot resolve.
      external: ["ws"],
      checks: { ineffectiveDynamicImport: false },
      plugins: [{ name: "own-location", transform: { filter: { code: "import.meta." }, handler: withOwnLocation } }],
      output: { dir: staged, entryFileNames: "[name].js" },
    });
  });
  return join(directory, "child.js");
}
