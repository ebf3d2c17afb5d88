/** The issuance audit independently observes accepted connections and finds those missing from the ledger (§13.1). */
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { auditIssued } from "../../../scripts/test/issued.ts";
import { rowPage } from "../../../shared/core/broker/storage/reads.ts";
import { type AuthService, startAuthService } from "../../support/identity/auth-service.ts";
import { type IssuedAudit, auditIssues } from "../../support/harness/issued-audit.ts";
import { put } from "../../support/broker/raw-jetstream.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

let space: TestSpace;
let auth: AuthService;
let folder: string;

beforeAll(async () => {
  space = await startSpace({ auth: "user", delivery: false });
  auth = await startAuthService(space);
  folder = mkdtempSync(join(tmpdir(), "cotal-audit-"));
});
afterAll(async () => {
  await space.stop();
  rmSync(folder, { recursive: true, force: true });
});

const watching = (): Promise<IssuedAudit> =>
  auditIssues(space.state, space.url, "main", (ending, lines) => appendFileSync(join(folder, `1${ending}`), lines));

/** Signs in and connects this many times as one actor. */
async function comes(audit: IssuedAudit, actor: string, times: number, nonce: string): Promise<void> {
  const before = audit.seen();
  const answer = await auth.signIn(actor);
  audit.bearer(answer.bearer);
  for (let at = 0; at < times; at += 1) await (await auth.connect(answer, nonce)).close();
  await expect.poll(() => audit.seen() - before).toBe(1 + times);
}

test("W131L.01 matches observed tokens and connections to rows, and names missing evidence", async () => {
  const first = await watching();
  await comes(first, "alice", 3, "a".repeat(26));
  await first.end();
  expect(auditIssued(folder)).toEqual({ unrecorded: [], issued: 4, unchecked: 0 });

  const second = await watching();
  await comes(second, "bob", 2, "b".repeat(26));
  const store = await space.store();
  const { rows } = await rowPage(store, "cotal_auth_main", { filter: "natkey.>", limit: 100, via: "leader" });
  const [evidence] = rows.filter(({ data }) => new TextDecoder().decode(data).includes("b".repeat(26)));
  const subject = `$KV.cotal_auth_main.${evidence?.key}`;
  await put(store, subject, "", { "KV-Operation": "PURGE" });
  await second.end();
  // Restore it, because the whole test run is audited too.
  await put(store, subject, new TextDecoder().decode(evidence?.data));
  const { unrecorded, issued } = auditIssued(folder);
  expect(issued).toBe(7);
  expect(unrecorded).toHaveLength(1);
  expect(unrecorded[0]).toContain("b".repeat(26));
  expect(unrecorded[0]).toContain("in test/identity/ledger/issued-audit.slow.test.ts");
});
