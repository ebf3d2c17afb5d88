/**
 * Fills Node's compile cache while the image is built, by starting each program so that it exits once it has loaded.
 * Node keeps a separate cache per user and per set of V8 flags, so both must be the same as at run time.
 */
import { spawnSync } from "node:child_process";
import { DAEMONS, DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";

const INVALID_SETTING = { COTAL_DRAIN_MS: "none" };
const INVALID_SETTING_EXIT = 2;

const run = (...args: string[]): number | null =>
  spawnSync(process.execPath, args, {
    env: { ...process.env, ...INVALID_SETTING },
    stdio: ["ignore", "ignore", "inherit"],
  }).status;

for (const name of DAEMON_NAMES) {
  const status = run(`--max-semi-space-size=${DAEMONS[name].semiSpaceMib}`, `services/${name}/main.ts`);
  if (status === INVALID_SETTING_EXIT) continue;
  process.stderr.write(`cannot load the daemon ${name}\n`);
  process.exitCode = 1;
}
// `none` is not a valid argument, so these two exit after loading.
run("services/trust/main.ts", "none");
run("services/trust/initialise.ts", "none");
run("--max-semi-space-size=4", "services/trust/renewer.ts");
run("--max-semi-space-size=4", "services/trust/key-copy/service.ts");
run("launcher/container/proxy.ts");
run("launcher/container/local-exchanges.ts");
run("cli/bin.js", "--help");
run("cli/bin.js", "doctor", "--help");
