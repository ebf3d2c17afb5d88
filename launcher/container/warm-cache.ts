/**
 * Fills the caches of compiled code while the image is built, by starting each program so that it exits once it has loaded.
 * A cache is valid for one set of V8 flags, so those must be the same as at run time.
 */
import { type SpawnSyncOptions, spawnSync } from "node:child_process";
import { DAEMONS, DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";

const INVALID_SETTINGS = { COTAL_DRAIN_MS: "none", COTAL_CONSOLE_PORT: "none" };
const INVALID_SETTING_EXIT = 2;
/** Some daemons set a V8 flag once they have loaded. A cache that was written after that would be rejected at each start. */
const KEEP_FLAGS = 'process.getBuiltinModule("node:v8").setFlagsFromString = () => {}';
const env = {
  ...process.env,
  ...INVALID_SETTINGS,
  NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(KEEP_FLAGS)}`,
};

const run = (args: readonly string[], options: SpawnSyncOptions = {}): number | null =>
  spawnSync(process.execPath, args, { env, stdio: ["ignore", "ignore", "inherit"], ...options }).status;

// Root writes the caches of the CommonJS bundles, so that every user can read them, and no other can change them.
for (const name of DAEMON_NAMES) {
  const status = run([`--max-semi-space-size=${DAEMONS[name].semiSpaceMib}`, `services/${name}/main.ts`]);
  if (status === INVALID_SETTING_EXIT) continue;
  process.stderr.write(`cannot load the daemon ${name}\n`);
  process.exitCode = 1;
}
// `none` is not a valid argument, so these three exit after loading.
run(["cli/deployment/main.ts", "none"]);
run(["services/trust/main.ts", "none"]);
run(["services/trust/initialise.ts", "none"]);
run(["--max-semi-space-size=4", "services/trust/renewer.ts"]);
run(["--max-semi-space-size=4", "services/trust/key-copy/service.ts"]);
run(["launcher/container/proxy.ts"]);
// Only the CLI's first run writes a cache, and doctor loads most of what other commands need.
run(["cli/main.ts", "doctor", "--help"]);

// ES modules use Node's own cache, which is separate for each user.
const asContainerUser = { uid: 1000, gid: 1000, env: { ...env, NODE_COMPILE_CACHE: "/app/.compiled" } };
run(["--max-semi-space-size=4", "console/server/main.ts"], asContainerUser);
run(["--import=/app/launcher/container/local-exchanges.ts", "cli/bin.js", "--version"], asContainerUser);
