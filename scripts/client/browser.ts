/** Bundles `cotal-client/browser` with all its libraries, so that a page's bundler needs no settings and no polyfills. */
import { isBuiltin } from "node:module";
import { dirname, join, relative } from "node:path";
import { type Plugin, build } from "rolldown";
import { ROOT, inputFiles } from "../build/bundles.ts";
import { lazyShapes } from "../build/lazy-shapes.ts";

const REPLACEMENTS_FOLDER = join(ROOT, "shared", "sdk", "browser", "replacements");

/** By the name of a package, or by the path of a file from the repository's root. */
const REPLACEMENTS: ReadonlyMap<string, string> = new Map([
  ["@nats-io/transport-node", "nats.ts"],
  ["node:crypto", "crypto.ts"],
  ["node:events", "events.ts"],
  ["node:perf_hooks", "timers.ts"],
  ["node:timers/promises", "timers.ts"],
  ["shared/core/broker/connection/http-port.ts", "unreachable.ts"],
  ["shared/core/broker/connection/transport.ts", "transport.ts"],
  ["shared/core/http/client.ts", "http.ts"],
  ["shared/identity/client/agent-secret.ts", "unreachable.ts"],
  ["shared/identity/keys/creds.ts", "unreachable.ts"],
  ["shared/identity/keys/user-jwt.ts", "unreachable.ts"],
  ["shared/messaging/client/inbox/hold-log.ts", "hold-log.ts"],
  ["shared/sdk/session/runner-link.ts", "unreachable.ts"],
]);

const GLOBALS = "Buffer, setImmediate, setInterval, setTimeout";

const isOwnSource = (file: string): boolean =>
  file.startsWith(join(ROOT, "shared")) && !file.startsWith(REPLACEMENTS_FOLDER);

const withoutNode: Plugin = {
  name: "without-node",
  resolveId(id, importer) {
    if (importer === undefined || !isOwnSource(importer)) return null;
    const replacement = REPLACEMENTS.get(id.startsWith(".") ? relative(ROOT, join(dirname(importer), id)) : id);
    if (replacement !== undefined) return join(REPLACEMENTS_FOLDER, replacement);
    if (isBuiltin(id)) throw new Error(`${importer} imports ${id}; replace one of them in scripts/client/browser.ts`);
    return null;
  },
  transform(code, id) {
    const globals = JSON.stringify(join(REPLACEMENTS_FOLDER, "globals.ts"));
    return isOwnSource(id) ? `import { ${GLOBALS} } from ${globals};\n${code}` : null;
  },
};

/** Returns the bundled files. */
export async function bundleBrowser(dir: string): Promise<string[]> {
  const bundle = await build({
    cwd: ROOT,
    platform: "browser",
    input: "./shared/sdk/browser/index.ts",
    transform: { target: "es2023", define: { "process.env": "{}" } },
    plugins: [lazyShapes(), withoutNode],
    // Error classes keep their names.
    output: { dir: join(dir, "browser"), minify: true, keepNames: true },
  });
  return inputFiles(bundle);
}
