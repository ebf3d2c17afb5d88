/** The authority's dependencies with an in-memory ledger, a fixed clock and seeded randomness. */
import { createHash } from "node:crypto";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { isDelegatedActor } from "../../../services/auth/authority/delegated-actors.ts";
import { GONE, LIVE, type Liveness } from "../../../services/auth/authority/liveness.ts";
import type { AuthorityDeps } from "../../../services/auth/authority/dependencies.ts";
import type { ActorPermissions } from "../../../services/auth/authority/envelope.ts";

export const OWNER = `u_${"a".repeat(26)}`;
export const STRANGER = `u_${"b".repeat(26)}`;
/** The space's own owner token. */
export const SYSTEM = `u_${"s".repeat(26)}`;
export const NOW_MS = 1_800_000_000_000;
export const SIGN_IN = { by: "person", issuer: "https://issuer.test", subject: "somebody", name: "Somebody" } as const;

export const EVERYTHING: ActorPermissions = { allowSubscribe: [">"], allowPublish: [">"], capabilities: [] };

const tuple = (cid: number) => ({ serverId: `N${"A".repeat(55)}`, cid, userNkey: `U${"A".repeat(55)}` });
export const EXECUTOR = { ledger: tuple(1), records: tuple(2) };

/** Stands in for `createDelegatedActors`, which needs a broker. It reads every row of the owner each time. */
export async function delegatedActorsIn(ledger: LedgerStore, owner: string) {
  const keys = await ledger.keys("auth", actorKey.actorsOf(owner));
  const rows = await Promise.all(keys.map((key) => ledger.read("auth", key)));
  return rows
    .flatMap((row) => (row.kind === "value" ? (ActorRow.safeParse(row.value).data ?? []) : []))
    .filter(isDelegatedActor);
}

/** Possible results of a connection check. */
export const CHECK_RESULTS = {
  live: LIVE,
  gone: GONE,
  unknown: { kind: "unknown", why: "a server is silent" },
} as const satisfies Record<Liveness["kind"], Liveness>;

export type TestAuthorityDeps = AuthorityDeps & { readonly made: string[]; readonly removed: string[] };

let drawn = 0;
/** Different at each call, the same in each run. */
export function seededBytes(count: number): Uint8Array {
  const out = Buffer.alloc(count);
  for (let at = 0; at < count; at += 32) {
    createHash("sha256")
      .update(`authority ${(drawn += 1)}`)
      .digest()
      .copy(out, at);
  }
  return out;
}

export function memoryAuthorityDeps(ledger: LedgerStore, over: Partial<AuthorityDeps> = {}): TestAuthorityDeps {
  const made: string[] = [];
  const removed: string[] = [];
  return {
    space: "main",
    ledger,
    isPrimary: () => true,
    verifyClaim: () => Promise.resolve(true),
    executor: () => EXECUTOR,
    missingServer: () => Promise.resolve(undefined),
    connectionLiveness: () => Promise.resolve(LIVE),
    primary: () => undefined,
    makeDurables: async (p, uid, role) => {
      made.push(`${p.owner}.${p.actor}.${uid}.${role ?? "-"}`);
    },
    makeQueue: async (role) => {
      made.push(`queue ${role}`);
    },
    evictAndVerify: () => Promise.resolve({ kind: "none" }),
    waitForCopySweep: () => Promise.resolve(true),
    endConnections: () => Promise.resolve(true),
    lifecycleQueue: createKeyedQueue(),
    removeResources: async (p, uid) => {
      removed.push(`${p.owner}.${p.actor}.${uid}`);
    },
    frontiers: () => Promise.resolve({ DM_main: 7 }),
    maxReplyRowBytes: () => 400_000,
    ledgerPage: async (bucket, filter) => {
      const keys = await ledger.keys(bucket, filter.endsWith(">") ? `${filter.slice(0, -1)}*` : filter);
      const rows = await Promise.all(
        keys.map(async (key, at) => {
          const row = await ledger.read(bucket, key);
          return { key, seq: at + 1, timeMs: NOW_MS, value: row.kind === "value" ? row.value : undefined };
        }),
      );
      return { rows };
    },
    delegatedActors: (owner) => delegatedActorsIn(ledger, owner),
    assertPermissionsFitJwt: () => Promise.resolve(),
    isReservedOwner: (owner) => owner === SYSTEM,
    policy: "auto",
    defaults: EVERYTHING,
    actorsPerOwner: 50,
    frontAccount: `A${"F".repeat(55)}`,
    managerInstance: "instance",
    now: () => NOW_MS,
    random: seededBytes,
    made,
    removed,
    ...over,
  };
}
