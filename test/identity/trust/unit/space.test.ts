/** Revocations and credentials in a space's trust directory. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decode } from "@nats-io/jwt";
import { describe, expect, onTestFinished, test } from "vitest";
import { ensureKeyFolder } from "../../../../services/trust/daemon-trust.ts";
import { ensureSystemCredentials } from "../../../../services/trust/delivery-trust.ts";
import {
  addRevoked,
  ensureOperatorCredential,
  ensureSpaceTrust,
  activeRevocations,
} from "../../../../services/trust/space-trust.ts";
import { sys } from "../../../../shared/core/contract/broker-subjects.ts";
import { readCredsFile } from "../../../../shared/identity/keys/creds.ts";
import { DeliveryFile } from "../../../../shared/identity/keys/delivery-folder.ts";
import { ProvisionerFile, trustPaths } from "../../../../shared/identity/keys/folder.ts";
import { IssuedList } from "../../../../shared/identity/keys/issued.ts";
import { newKey } from "../../../../shared/core/keys/keys.ts";
import { CredentialLifetime } from "../../../../shared/core/keys/lifetimes.ts";

const NOW = 1_800_000_000;

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "cotal-space-trust-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

describe("a revocation", () => {
  test("stays in the account until well after the key's last JWT expires", () => {
    const state = folder();
    addRevoked(state, "main", ["UOLD"], NOW);
    addRevoked(state, "main", ["UNEW"], NOW + 1.5 * CredentialLifetime.Static);
    expect(activeRevocations(state, "main", NOW + CredentialLifetime.Static).toSorted()).toEqual(["UNEW", "UOLD"]);
    // The account JWT must fit in one message, so revocations cannot accumulate.
    expect(activeRevocations(state, "main", NOW + 2.1 * CredentialLifetime.Static)).toEqual(["UNEW"]);
  });

  test("is not shortened by revoking again", () => {
    const state = folder();
    addRevoked(state, "main", ["U1"], NOW);
    addRevoked(state, "main", ["U1"], NOW + 1.9 * CredentialLifetime.Static);
    expect(activeRevocations(state, "main", NOW + 2.5 * CredentialLifetime.Static)).toEqual(["U1"]);
  });
});

describe("the operator's credential", () => {
  const read = (state: string) => readCredsFile(trustPaths(state).operatorCreds("main")).view;
  const listed = (state: string): IssuedList =>
    IssuedList.parse(
      JSON.parse(readFileSync(join(trustPaths(state).provisioner("main"), ProvisionerFile.Issued), "utf8")),
    );

  test("is renewed under the same lifecycle after half its lifetime", async () => {
    const state = folder();
    const trust = ensureSpaceTrust(state, "main");
    await ensureOperatorCredential(state, trust, "static", NOW);
    const first = read(state);
    await ensureOperatorCredential(state, trust, "static", NOW + CredentialLifetime.Static * 0.4);
    expect(read(state)).toEqual(first);
    await ensureOperatorCredential(state, trust, "static", NOW + CredentialLifetime.Static * 0.6);
    expect([read(state).uid, read(state).userKey === first.userKey]).toEqual([first.uid, false]);
    expect(listed(state).map(({ credentialId }) => credentialId)).toEqual([first.userKey, read(state).userKey]);
  });

  test("keeps its lifecycle if only its file is lost", async () => {
    const state = folder();
    const trust = ensureSpaceTrust(state, "main");
    await ensureOperatorCredential(state, trust, "static", NOW);
    const first = read(state);
    rmSync(trustPaths(state).operatorCreds("main"));
    await ensureOperatorCredential(state, trust, "static", NOW);
    expect(read(state).uid).toBe(first.uid);
  });

  test.each(["kept", "deleted"])(
    "is replaced with a new lifecycle after revocation, if its file was %s",
    async (file) => {
      const state = folder();
      const trust = ensureSpaceTrust(state, "main");
      await ensureOperatorCredential(state, trust, "static", NOW);
      const first = read(state);
      addRevoked(state, "main", [first.userKey], NOW);
      if (file === "deleted") rmSync(trustPaths(state).operatorCreds("main"));
      await ensureOperatorCredential(state, trust, "static", NOW);
      expect(read(state).uid).not.toBe(first.uid);
      expect(listed(state)).toEqual([
        expect.objectContaining({ uid: read(state).uid, credentialId: read(state).userKey }),
      ]);
    },
  );
});

describe.each([
  [DeliveryFile.Evictor, "connection-evictor"],
  [DeliveryFile.Observer, "membership-observer"],
] as const)("the delivery service's system account user in %s", (file, profile) => {
  const key = newKey("account");
  const broker = { system: key, systemSigner: newKey("account") };
  const path = (state: string) => join(trustPaths(state).delivery("main"), file);
  const read = (state: string) => readCredsFile(path(state)).view;
  const ensured = async (auth: "static" | "user", at: number, state = folder()): Promise<string> => {
    const trust = ensureSpaceTrust(state, "main");
    ensureKeyFolder(state, trust, "delivery");
    await ensureSystemCredentials(state, trust, broker, auth, at);
    return state;
  };

  test("PF.05 has one profile and the daemon's lifecycle, and sees only this space's accounts or front", async () => {
    const state = await ensured("static", NOW);
    const { keys } = ensureSpaceTrust(state, "main");
    const uid = readFileSync(join(trustPaths(state).delivery("main"), DeliveryFile.Uid), "utf8").trim();
    expect(read(state)).toMatchObject({ profile, principal: { actor: "delivery" }, uid });
    const claims = decode<{ pub?: { allow: string[] } }>(readCredsFile(path(state)).jwt).nats;
    const listing = (claims.pub?.allow ?? []).filter((subject) => subject.endsWith(".CONNZ"));
    expect(listing.toSorted()).toEqual(
      (profile === "connection-evictor" ? [keys.front, keys.store, keys.auth] : [keys.front])
        .map(({ publicKey }) => sys.accountConnections(publicKey))
        .toSorted(),
    );
  });

  test("is renewed with the same lifecycle and inbox after half its lifetime", async () => {
    const state = await ensured("static", NOW);
    const first = read(state);
    await ensured("static", NOW + CredentialLifetime.Static * 0.4, state);
    expect(read(state)).toEqual(first);
    await ensured("static", NOW + CredentialLifetime.Static * 0.6, state);
    const second = read(state);
    expect([second.uid, second.connId, second.userKey === first.userKey]).toEqual([first.uid, first.connId, false]);
  });

  test.each(["static", "user"] as const)(
    "W131L.01 %s: is listed for the ledger with no read permissions",
    async (auth) => {
      const state = await ensured(auth, NOW);
      const owner = auth === "user" ? trustPaths(state).auth("main") : trustPaths(state).provisioner("main");
      const { principal, uid, userKey } = read(state);
      expect(IssuedList.parse(JSON.parse(readFileSync(join(owner, ProvisionerFile.Issued), "utf8")))).toContainEqual({
        ...principal,
        uid,
        credentialId: userKey,
        expires: NOW + CredentialLifetime.Static,
        reads: false,
      });
    },
  );

  test("a corrupt file is recreated", async () => {
    const state = await ensured("static", NOW);
    writeFileSync(path(state), "?");
    await ensured("static", NOW, state);
    expect(read(state).profile).toBe(profile);
  });
});
