/** A process reuses its user keys for a space until the ledger rejects one. */
import { expect, test } from "vitest";
import { ownUsers } from "../../../shared/profiles/self-minted-credential.ts";

test("user keys are stable across opens and distinct per space and purpose", async () => {
  const users = ownUsers();
  const keys = () =>
    [
      ["main", "store"],
      ["main", "front"],
      ["lab", "store"],
    ].map(([space = "", which = ""]) => users.of(space, which).publicKey);
  const first = keys();
  expect(new Set(first).size).toBe(3);
  expect(await users.recordOrDiscard("main", () => Promise.resolve("entered"))).toBe("entered");
  expect(keys()).toEqual(first);
});

test("regenerates a rejected key without affecting other spaces", async () => {
  const users = ownUsers();
  const [main, lab] = [users.of("main", "store").publicKey, users.of("lab", "store").publicKey];
  await expect(users.recordOrDiscard("main", () => Promise.reject(new Error("revoked")))).rejects.toThrow("revoked");
  expect(users.of("main", "store").publicKey).not.toBe(main);
  expect(users.of("lab", "store").publicKey).toBe(lab);
});
