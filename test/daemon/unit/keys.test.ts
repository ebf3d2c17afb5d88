/** Every daemon checks that a key folder belongs to the space that it opens. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { readAuthKeys } from "../../../services/auth/keys.ts";
import { readDeliveryKeys } from "../../../services/delivery/keys.ts";
import { readKeys } from "../../../services/provisioner/keys.ts";
import { ensureAuthTrust, publishAuth } from "../../../services/trust/auth-trust.ts";
import { ensureBrokerTrust } from "../../../services/trust/broker-trust.ts";
import { SIGNING_DAEMONS, ensureKeyFolder, publishKeyFolders } from "../../../services/trust/daemon-trust.ts";
import { ensureSystemCredentials } from "../../../services/trust/delivery-trust.ts";
import { ensureSpaceTrust, publishSpace } from "../../../services/trust/space-trust.ts";
import { type DaemonKeys, readRequesterKeys } from "../../../shared/daemon/keys.ts";
import { DAEMON_NAMES, type DaemonName, daemonVariable } from "../../../shared/identity/keys/daemons.ts";
import { ProvisionerFile, trustPaths } from "../../../shared/identity/keys/folder.ts";
import { keyFolder } from "../../../shared/identity/keys/daemon-folder.ts";
import { ensureRequesterCredentials } from "../../../services/trust/requester-trust.ts";

const READERS: Partial<Record<DaemonName, (pattern: string, space: string) => DaemonKeys>> = {
  auth: readAuthKeys,
  delivery: readDeliveryKeys,
  provisioner: readKeys,
};

const state = mkdtempSync(join(tmpdir(), "cotal-keys-"));
const trust = ensureSpaceTrust(state, "main");

beforeAll(async () => {
  ensureAuthTrust(state, trust);
  for (const daemon of SIGNING_DAEMONS) ensureKeyFolder(state, trust, daemon);
  await ensureRequesterCredentials(state, trust, "user", nowSeconds());
  await ensureSystemCredentials(state, trust, await ensureBrokerTrust(state), "user", nowSeconds());
  publishAuth(state, trust, "user", nowSeconds());
  publishKeyFolders(state, trust, "user");
  publishSpace(state, trust, "user");
});
afterAll(() => rmSync(state, { recursive: true, force: true }));

test.each(DAEMON_NAMES)("%s rejects another space's key folder", (daemon) => {
  const folder = trustPaths(state).keys(daemon, "main");
  const read = (space: string) =>
    READERS[daemon]?.(folder, space) ?? readRequesterKeys(keyFolder(daemon, folder, space));
  expect(read("main").file.front).toBe(trust.keys.front.publicKey);
  expect(() => read("lab")).toThrow(
    expect.objectContaining({
      code: "failed-precondition",
      message: `cannot serve lab: the keys in ${folder} belong to another space`,
      next: `set ${daemonVariable(daemon, "KEYS")} to this space's key folder`,
    }),
  );
});

test("a provisioner folder without a space name still opens, and the trust program adds the name", () => {
  const folder = trustPaths(state).provisioner("main");
  rmSync(join(folder, ProvisionerFile.SpaceName));
  expect(readKeys(folder, "main").file.front).toBe(trust.keys.front.publicKey);
  publishSpace(state, trust, "user");
  expect(() => readKeys(folder, "lab")).toThrow("belong to another space");
});
