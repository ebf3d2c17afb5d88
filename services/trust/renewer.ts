/** Renews a container deployment's credential files. Its container mounts every key, and so is given no network. */
import { renameSync, writeFileSync } from "node:fs";
import { pause } from "../../shared/core/async/wait.ts";
import { defineConfig, setting } from "../../shared/daemon/process/config.ts";
import type { Health } from "../../shared/daemon/process/health.ts";
import { runDaemon } from "../../shared/daemon/process/lifecycle.ts";
import { COMMON_SETTINGS, SPACE_SETTINGS, line } from "../../shared/daemon/process/settings.ts";
import type { Loop, LoopEnd } from "../../shared/daemon/process/supervise.ts";
import { renewalInterval } from "../../shared/core/keys/lifetimes.ts";
import { withTrustLock } from "./lock.ts";
import { renewSpaces } from "./renewal.ts";
import { sweepTrust } from "./sweep.ts";

const CHECK_MS = 600_000;
const STATUS_MS = 3000;

const config = defineConfig("COTAL_RENEWER_", {
  ...COMMON_SETTINGS,
  maxCredentialSeconds: SPACE_SETTINGS.maxCredentialSeconds,
  state: setting({ env: "COTAL_STATE", schema: line, doc: "The state directory with the keys.", example: "/state" }),
  statusFile: setting({
    env: "COTAL_RENEWER_STATUS_FILE",
    schema: line.optional(),
    doc: "A file to which it writes `ok` or `failing` every few seconds, so that it can be monitored without a network.",
    example: "/status/status",
  }),
});

async function renewUntilStopped(state: string, loop: Loop): Promise<LoopEnd> {
  while (!loop.stopping.aborted) {
    await withTrustLock(state, () => {
      sweepTrust(state);
      return renewSpaces(state, Math.floor(Date.now() / 1000));
    });
    loop.ok();
    await pause(renewalInterval(CHECK_MS), loop.stopping);
  }
  return { kind: "done" };
}

async function reportUntilStopped(file: string, health: Health, loop: Loop): Promise<LoopEnd> {
  while (!loop.stopping.aborted) {
    loop.ok();
    writeFileSync(`${file}.new`, health.report().status);
    renameSync(`${file}.new`, file);
    await pause(STATUS_MS, loop.stopping);
  }
  return { kind: "done" };
}

void runDaemon({
  name: "renewer",
  config,
  start: ({ values, health, supervise }) => {
    supervise("renewal", (loop) => renewUntilStopped(values.state, loop), { capMs: renewalInterval(30_000) });
    const { statusFile } = values;
    if (statusFile !== undefined) supervise("status", (loop) => reportUntilStopped(statusFile, health, loop));
    return Promise.resolve({ stopIntake: () => undefined, drain: () => undefined });
  },
});
