/**
 * Kills the auth service with SIGKILL after each durable write of an operation in turn, until a run completes.
 * `durable-steps.ts` counts the writes.
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import type { LedgerBucket, LedgerStore } from "../../../shared/identity/server/store.ts";
import { type AuthService, startAuthService } from "../../support/identity/auth-service.ts";
import { eventually } from "../../support/programs/cli.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { expectWholeLedger } from "./ledger-audit.ts";

/** Matches writes to the ledger and read lists, and the creation and deletion of durables. */
const WRITES = String.raw`^\$KV\.cotal_(auth|records|acl|sessions)_|^\$JS\.API\.CONSUMER\.(CREATE|DELETE)\.(DM|DLV)_`;
const PATIENT_MS = 60_000;

export type KillScenario<Of, Got> = {
  /** Sets up each run before writes are counted. */
  readonly on: (at: number) => Promise<Of>;
  readonly operation: (of: Of) => Promise<Got>;
  /** Called right after the crash, once the stored rows have been validated. */
  readonly dead: (of: Of, isDead: boolean) => Promise<void>;
  /** Called once a replacement process is serving. */
  readonly after: (of: Of) => Promise<void>;
};

export type KilledAuth = {
  readonly space: TestSpace;
  readonly auth: AuthService;
  readonly ledger: LedgerStore;
  /** `undefined` where there is none. */
  readonly value: (bucket: LedgerBucket, key: string) => Promise<unknown>;
  /** Crashes before the first write and after each one. Returns the number of writes. */
  readonly atEveryWrite: <Of, Got>(killed: KillScenario<Of, Got>) => Promise<number>;
  readonly stop: () => Promise<void>;
};

export async function startKilledAuth(env: Readonly<Record<string, string>> = {}): Promise<KilledAuth> {
  const folder = mkdtempSync(join(tmpdir(), "cotal-killed-"));
  const order = join(folder, "order");
  const space = await startSpace({ auth: "user", delivery: false });
  const nc = await space.store();
  const ledger = brokerLedgerStore(nc, createWriter({ nc }), "main");
  const auth = await startAuthService(space, {
    waitMs: PATIENT_MS,
    env: {
      ...env,
      NODE_OPTIONS: `--import=${join(import.meta.dirname, "../../support/faults/durable-steps.ts")}`,
      COTAL_TEST_DURABLE: WRITES,
      COTAL_TEST_DIE_FILE: order,
    },
  });
  let starts = 0;
  let whole = 1;
  const serves = async (): Promise<void> => {
    starts += 1;
    const held = () => auth.log().split("Became the primary auth process").length - 1;
    await eventually(held, (times) => times >= starts, PATIENT_MS);
  };
  await serves();

  const dies = async (ask: () => Promise<unknown>, when: string): Promise<boolean> => {
    writeFileSync(order, when);
    process.kill(auth.pid(), "SIGUSR2");
    await eventually(
      () => existsSync(order),
      (isThere) => !isThere,
      PATIENT_MS,
    );
    const pid = auth.pid();
    const gone = (): Promise<boolean> =>
      eventually(
        () => !isRunning(pid),
        (isGone) => isGone,
        PATIENT_MS,
      );
    let isDone = false;
    const asked = ask().then(
      () => void (isDone = true),
      async (thrown: unknown) => {
        // The caller may notice the crash first. An error from a live service is a real failure.
        if (!(await gone())) throw thrown;
      },
    );
    await Promise.race([asked, gone()]);
    if (!isDone && isRunning(pid)) throw new Error(`neither done nor dead (${when})`);
    // The operation may have replied before the crash, in which case it is complete.
    return !isDone;
  };

  return {
    space,
    auth,
    ledger,
    value: async (bucket, key) => {
      const row = await ledger.read(bucket, key);
      return row.kind === "value" ? row.value : undefined;
    },
    atEveryWrite: async ({ on, operation, dead, after }) => {
      for (let at = 0; ; at += 1) {
        const of = await on(at);
        const isDead = await dies(() => operation(of), at === 0 ? "before:1" : `after:${at}`);
        // Unrelated later writes must not trigger the crash.
        if (!isDead) await auth.kill();
        whole = await expectWholeLedger(nc, whole);
        await dead(of, isDead);
        await auth.restart();
        await serves();
        await after(of);
        if (!isDead) return at - 1;
      }
    },
    stop: async () => {
      await auth.kill();
      await space.stop();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
