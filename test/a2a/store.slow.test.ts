/** The publications that a space stores. */
import { randomUUID } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { newCallerSecret } from "../../cli/a2a/caller-token.ts";
import {
  type Publication,
  listPublications,
  removePublication,
  setPublication,
} from "../../cli/a2a/publication-store.ts";
import { withClient } from "../../cli/core/connection/operator.ts";
import { type Target, resolveTarget } from "../../cli/core/connection/target.ts";
import { readCallerKey, readPublications, storePublication } from "../../shared/a2a/client.ts";
import { userCredentials } from "../../shared/local/sign-in/sign-in.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
let target: Target;

const publicationOf = (name: string, fields: Partial<Publication> = {}): Publication => ({
  name,
  description: name,
  to: { role: "triage" },
  callers: [],
  callsPerMinute: 120,
  publishedAt: 1,
  ...fields,
});

beforeAll(async () => {
  space = await startLocalSpace();
  target = resolveTarget({ state: space.state });
});
afterAll(() => space.stop());

test("the operator sets, replaces, lists and removes publications", async () => {
  const [first, second] = [publicationOf("first", { team: "support" }), publicationOf("second")];
  expect(await setPublication(target, second)).toBe(true);
  expect(await setPublication(target, { ...first, callsPerMinute: 1 })).toBe(true);
  expect(await setPublication(target, first)).toBe(false);
  expect(await listPublications(target)).toEqual([first, second]);
  for (const existed of [true, false]) expect(await removePublication(target, "first")).toBe(existed);
  expect(await removePublication(target, "never")).toBe(false);
  expect(await listPublications(target)).toEqual([second]);
  await removePublication(target, "second");
});

test("programs that are larger than one message are stored unchanged", async () => {
  const source = (): string => Array.from({ length: 3000 }, () => `// ${randomUUID()} ${"x".repeat(60)}\n`).join("");
  const large = ["a", "b", "c", "d", "e"].map((name) =>
    publicationOf(name, { to: { start: { source: source(), name, language: "2" }, checkpoints: [] } }),
  );
  for (const publication of large) await setPublication(target, publication);
  expect(await listPublications(target)).toEqual(large);
  for (const { name } of large) await removePublication(target, name);
});

test("an actor with every capability can neither change nor read them, nor read the callers' key", async () => {
  await space.json("actor", "grant", "mighty", "--capability", "serve,spawn,run,approve,review,supervise,admin");
  await withClient(target, userCredentials(target, "mighty"), async ({ call }) => {
    const denied = { code: "permission-denied" };
    await expect(storePublication(call, publicationOf("own"))).rejects.toMatchObject(denied);
    await expect(readPublications(call)).rejects.toMatchObject(denied);
    await expect(readCallerKey(call)).rejects.toMatchObject(denied);
  });
  expect((await newCallerSecret(target)).secret).toMatch(/^a2a_[\w-]{43}$/);
});
