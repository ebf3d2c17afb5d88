/**
 * Runs enrolments, freezes, reopenings, revocations and connects concurrently, interleaving them at every ledger read
 * and write.
 */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { BearerCheck, EnrolledActor } from "../../../services/auth/authority/authority-type.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { containedIn } from "../../../shared/core/contract/channels.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { AclRow, CredentialRow, GateRow } from "../../../shared/identity/rows/ledger.ts";
import { type MemoryLedger, memoryLedger } from "../../support/identity/memory-ledger.ts";
import { EVERYTHING, OWNER, SIGN_IN, memoryAuthorityDeps } from "../../support/identity/authority-dependencies.ts";
import { type ObservedWrite, stepped, observeWrites } from "../support/stepped-ledger.ts";
import { runs } from "../../support/random/seeded.ts";

const alice = { owner: OWNER, actor: "alice" };

/** Every write that took place, and who made it. */
type Logged = ObservedWrite & { readonly by: string };

type Ended<T> = { readonly ok: true; readonly value: T } | { readonly ok: false };

/** Returns the outcome. An unexpected error fails the test. */
async function ended<T>(run: Promise<T>): Promise<Ended<T>> {
  try {
    return { ok: true, value: await run };
  } catch (error) {
    if (error instanceof CotalError) return { ok: false };
    throw error;
  }
}

/** A competing operation that freezes and reopens the gate, as a restart does. */
async function takeover(store: LedgerStore, uid: string): Promise<void> {
  const key = `gate.${uid}`;
  const gate = await readRow(store, "auth", key, GateRow);
  if (gate?.value.state !== "open") return;
  const { generation } = gate.value;
  const op = { opId: "takeover", kind: "takeover" } as const;
  const revision = await store.cas("auth", key, { state: "frozen", generation, op }, gate.revision);
  await store.cas("auth", key, { state: "open", generation: generation + 1 }, revision);
}

const gateOf = (ledger: MemoryLedger, uid: string): GateRow | undefined =>
  GateRow.safeParse(ledger.row("auth", `gate.${uid}`)).data;

const credentialsOf = (ledger: MemoryLedger, uid: string): CredentialRow[] =>
  ledger
    .keys("auth")
    .filter((key) => key.startsWith(`cred.${uid}.`))
    .map((key) => CredentialRow.parse(ledger.row("auth", key)));

describe("W131L.07 no credential under a frozen or a retired gate", () => {
  test("W131L.07 W10.08 enrolments against a revocation and a takeover, in every order", async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), fc.boolean(), fc.boolean(), async (scheduler, known, freezes) => {
        const ledger = memoryLedger();
        const log: Logged[] = [];
        const quiet = createAuthority(memoryAuthorityDeps(ledger.store()));
        await quiet.grant({ ...alice, ...EVERYTHING, name: "Alice", kind: "interactive" });
        if (known) await quiet.enrol(alice, SIGN_IN);
        const uid = ActorRow.parse(ledger.row("auth", `actor.${OWNER}.alice`)).lifecycleUid;
        const process = (by: string) =>
          createAuthority(
            memoryAuthorityDeps(
              observeWrites(stepped(ledger.store(), scheduler), (written) => log.push({ by, ...written })),
            ),
          );

        let revoked = false;
        let releasedAfter = false;
        const enrol = async (by: string): Promise<Ended<EnrolledActor>> => {
          const began = revoked;
          const outcome = await ended(process(by).enrol(alice, SIGN_IN));
          releasedAfter ||= began && outcome.ok;
          return outcome;
        };
        const outcomes = Promise.all([
          enrol("one"),
          enrol("two"),
          ended(process("operator").revoke(alice)).then((outcome) => {
            revoked = outcome.ok;
            return enrol("late");
          }),
          freezes
            ? ended(
                takeover(
                  observeWrites(stepped(ledger.store(), scheduler), (written) =>
                    log.push({ by: "takeover", ...written }),
                  ),
                  uid,
                ),
              )
            : undefined,
        ]);
        const [one, two, late] = await scheduler.waitFor(outcomes);

        // Whoever released a credential first touched an open gate, unless an earlier enrolment had recorded it.
        for (const [by, outcome] of [
          ["one", one],
          ["two", two],
        ] as const) {
          const touches = log.filter((write) => write.by === by && write.key === `gate.${uid}`);
          const open = GateRow.safeParse(touches.at(-1)?.value).data?.state === "open";
          const wasRecorded = known || log.some((write) => write.by !== by && write.value?.["currentCredentialId"]);
          expect(outcome.ok && !open && !wasRecorded).toBe(false);
        }
        expect(releasedAfter).toBe(false);
        expect(late.ok).toBe(false);
        // Retry the revocation in case it lost every race.
        if (!revoked) await quiet.revoke(alice);
        // Nothing usable is left: no active root under a gate that is not open, and no way in.
        expect(gateOf(ledger, uid)?.state).not.toBe("open");
        expect(credentialsOf(ledger, uid).filter(({ state }) => state === "active")).toEqual([]);
        for (const outcome of [one, two]) {
          const act = outcome.ok
            ? { ...alice, lifecycleUid: uid, credentialId: outcome.value.credentialId }
            : undefined;
          expect(act === undefined || !(await quiet.check(act)).ok).toBe(true);
        }
        expect(ledger.keys("records").filter((key) => key.startsWith("uid."))).toHaveLength(
          ledger.row("records", `uid.${uid}`) === undefined ? 0 : 1,
        );
      }),
      { numRuns: runs(300) },
    );
  });

  test("W10.07 a connect that began after the revocation ended is refused, whatever else runs", async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), async (scheduler) => {
        const ledger = memoryLedger();
        const quiet = createAuthority(memoryAuthorityDeps(ledger.store()));
        const { uid, credentialId } = await quiet.enrol(alice, SIGN_IN);
        const act = { ...alice, lifecycleUid: uid, credentialId };
        const process = () => createAuthority(memoryAuthorityDeps(stepped(ledger.store(), scheduler)));
        let revoked = false;
        const connect = async (userKey: string): Promise<boolean> => {
          const authority = process();
          const began = revoked;
          const checked = await authority.check(act);
          if (!checked.ok) return false;
          const filed = await ended(
            authority.recordConnect(checked, { userKey, connId: `${uid}_${"n".repeat(26)}`, iat: 1, exp: 2 }),
          );
          const again = filed.ok && (await authority.recheck(checked.snapshot)).ok;
          expect(began && again).toBe(false);
          return again;
        };
        const user = (at: string): string => `U${at.repeat(55)}`;
        await scheduler.waitFor(
          Promise.all([
            connect(user("A")),
            ended(process().enrol(alice, SIGN_IN)),
            ended(process().revoke(alice)).then(async (outcome) => {
              revoked = outcome.ok;
              return connect(user("B"));
            }),
          ]),
        );
      }),
      { numRuns: runs(200) },
    );
  });
});

describe("W9.18 the read list is never wider than the row", () => {
  const lists = [["a", "b", "c"], ["a", "b"], ["b"], ["c"], [">"]] as const;

  test("W9.18 connects against grants and narrowings, in every order", async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.scheduler(),
        fc.constantFrom(...lists),
        fc.constantFrom(...lists),
        async (scheduler, granted, narrowed) => {
          const ledger = memoryLedger();
          const quiet = createAuthority(memoryAuthorityDeps(ledger.store()));
          const { uid, credentialId } = await quiet.enrol(alice, SIGN_IN);
          const act = { ...alice, lifecycleUid: uid, credentialId };
          const process = () => createAuthority(memoryAuthorityDeps(stepped(ledger.store(), scheduler)));
          let released: Extract<BearerCheck, { ok: true }>[] = [];
          const connect = async (userKey: string): Promise<void> => {
            const authority = process();
            const checked = await authority.check(act);
            if (!checked.ok) return;
            const filed = await ended(
              authority.recordConnect(checked, { userKey, connId: `${uid}_${"n".repeat(26)}`, iat: 1, exp: 2 }),
            );
            if (filed.ok && (await authority.recheck(checked.snapshot)).ok) released = [...released, checked];
          };
          await scheduler.waitFor(
            Promise.all([
              connect(`U${"A".repeat(55)}`),
              connect(`U${"B".repeat(55)}`),
              ended(
                process().grant({
                  ...alice,
                  ...EVERYTHING,
                  allowSubscribe: granted,
                  name: "Alice",
                  kind: "interactive",
                }),
              ),
              ended(process().narrow(alice, { allowSubscribe: narrowed })),
            ]),
          );
          const row = ActorRow.parse(ledger.row("auth", `actor.${OWNER}.alice`));
          const acl = AclRow.parse(ledger.row("acl", `${OWNER}.alice.${uid}`));
          expect(acl.allowSubscribe.filter((entry) => containedIn(row.allowSubscribe, entry) === undefined)).toEqual(
            [],
          );
          expect(released.length).toBeLessThanOrEqual(2);
        },
      ),
      { numRuns: runs(300) },
    );
  });
});
