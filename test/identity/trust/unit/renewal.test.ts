/** Credential files are renewed without a broker. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ensureBrokerTrust } from "../../../../services/trust/broker-trust.ts";
import { renewSpaces } from "../../../../services/trust/renewal.ts";
import { ensureSpaceTrust, publishSpace } from "../../../../services/trust/space-trust.ts";
import { readCredsFile } from "../../../../shared/identity/keys/creds.ts";
import { DeliveryFile } from "../../../../shared/identity/keys/delivery-folder.ts";
import { trustPaths } from "../../../../shared/identity/keys/folder.ts";
import { LIFETIME_LIMIT, limitLifetime } from "../../../../shared/core/keys/lifetimes.ts";
import { sourceFile } from "../../../support/programs/programs.ts";

const NOW = 1_700_000_000;
const FILES = [
  "operator/operator.creds",
  `delivery/${DeliveryFile.Evictor}`,
  `delivery/${DeliveryFile.Observer}`,
  ...["manager", "workflow", "serving", "a2a"].map((daemon) => `${daemon}/requester.creds`),
];

let state: string;
beforeEach(async () => {
  state = mkdtempSync(join(tmpdir(), "cotal-renewal-"));
  await ensureBrokerTrust(state);
  rmSync(trustPaths(state).operatorKey);
  publishSpace(state, ensureSpaceTrust(state, "main"), "user");
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(state, { recursive: true, force: true });
});

const views = () => FILES.map((file) => readCredsFile(join(trustPaths(state).space("main"), file)).view);
const expiries = (): number[] => [...new Set(views().map(({ expires = 0 }) => expires - NOW))];

test("a lower limit replaces every file at once, and then after each half lifetime", async () => {
  await renewSpaces(state, NOW);
  const [operator] = views();
  vi.stubEnv(LIFETIME_LIMIT.variable, "60");
  await renewSpaces(state, NOW);
  await renewSpaces(state, NOW + 29);
  expect(expiries()).toEqual([60]);
  await renewSpaces(state, NOW + 30);
  expect(expiries()).toEqual([90]);
  expect(views()[0]?.connId).toBe(operator?.connId);
});

test("where key folders are links to volumes, a new daemon gets its file only once it has its link", async () => {
  const folderOf = (daemon: "provisioner" | "a2a"): string => trustPaths(state).keys(daemon, "main");
  renameSync(folderOf("provisioner"), join(state, "provisioner-volume"));
  symlinkSync(join(state, "provisioner-volume"), folderOf("provisioner"));
  await renewSpaces(state, NOW);
  expect(existsSync(folderOf("a2a"))).toBe(false);

  mkdirSync(join(state, "a2a-volume"), { mode: 0o700 });
  symlinkSync(join(state, "a2a-volume"), folderOf("a2a"));
  await renewSpaces(state, NOW);
  expect(existsSync(join(state, "a2a-volume", "requester.creds"))).toBe(true);
});

test("a damaged or unfinished space does not stop the others", async () => {
  const paths = trustPaths(state);
  ensureSpaceTrust(state, "half");
  publishSpace(state, ensureSpaceTrust(state, "damaged"), "static");
  writeFileSync(join(paths.spaceTrust("damaged"), "front.nk"), "junk");
  await expect(renewSpaces(state, NOW)).rejects.toThrow("front.nk has invalid contents");
  expect(["main", "half"].map((space) => existsSync(paths.operatorCreds(space)))).toEqual([true, false]);
});

test("the renewer replaces expired files, and exits cleanly", async () => {
  await renewSpaces(state, NOW);
  const renewer = execa(process.execPath, [sourceFile("services/trust/renewer")], {
    env: { COTAL_STATE: state },
    reject: false,
  });
  try {
    await expect.poll(() => NOW + Math.min(...expiries())).toBeGreaterThan(Date.now() / 1000);
  } finally {
    renewer.kill("SIGTERM");
  }
  expect((await renewer).exitCode).toBe(0);
});

test.each(["29", "1m", "-60", "1e2", "60.5", " "])("the limit %j is rejected", (text) => {
  vi.stubEnv(LIFETIME_LIMIT.variable, text);
  expect(() => limitLifetime(1)).toThrow(LIFETIME_LIMIT.variable);
});
