/** Renews a container deployment's credential files. Its container mounts every key, and so is given no network. */
import { renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { pause } from "../../shared/core/async/wait.ts";
import { defineConfig, setting } from "../../shared/daemon/process/config.ts";
import type { Health } from "../../shared/daemon/process/health.ts";
import { runDaemon } from "../../shared/daemon/process/lifecycle.ts";
import { COMMON_SETTINGS, SPACE_SETTINGS, line } from "../../shared/daemon/process/settings.ts";
import type { Loop, LoopEnd } from "../../shared/daemon/process/supervise.ts";
import { renewalInterval } from "../../shared/core/keys/lifetimes.ts";
import { parseSecret } from "../../shared/identity/keys/daemon-folder.ts";
import { readTrustFile, writePrivate } from "../../shared/identity/keys/folder.ts";
import { withTrustLock } from "./lock.ts";
import { renewSpaces } from "./renewal.ts";
import { sweepTrust } from "./sweep.ts";
import { COPY_FILE, type Keys, formatCopy, readKeys } from "./key-copy/copy.ts";

const CHECK_MS = 600_000;
const STATUS_MS = 3000;
const COPY_MS = 2000;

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
  recoveryKeyFile: setting({
    env: "COTAL_RENEWER_RECOVERY_KEY_FILE",
    schema: line.optional(),
    doc: "If set, it also writes the copy of the keys for the other machines, and encrypts part of it with this key.",
    example: "/recovery.key",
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

async function copyUntilStopped(state: string, recoveryKeyFile: string, loop: Loop): Promise<LoopEnd> {
  const volumes = dirname(state);
  const recoveryKey = readTrustFile(recoveryKeyFile, (text) => parseSecret(text.trim()));
  let copied: Keys | undefined;
  while (!loop.stopping.aborted) {
    const keys = await withTrustLock(state, () => readKeys(volumes));
    if (!isDeepStrictEqual(keys, copied)) writePrivate(join(volumes, COPY_FILE), formatCopy(keys, recoveryKey));
    copied = keys;
    loop.ok();
    await pause(COPY_MS, loop.stopping);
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
    const { statusFile, recoveryKeyFile } = values;
    if (recoveryKeyFile !== undefined)
      supervise("copy", (loop) => copyUntilStopped(values.state, recoveryKeyFile, loop), { capMs: COPY_MS });
    if (statusFile !== undefined) supervise("status", (loop) => reportUntilStopped(statusFile, health, loop));
    return Promise.resolve({ stopIntake: () => undefined, drain: () => undefined });
  },
});
