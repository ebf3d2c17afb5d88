import { readFileSync } from "node:fs";
import { afterEach, expect, test, vi } from "vitest";
import { STATE_MIGRATIONS } from "../../../launcher/migrations/list.ts";
import { LEDGER_MIGRATIONS } from "../../../services/auth/migrations/list.ts";
import { SPACE_MIGRATIONS } from "../../../services/provisioner/migrations/list.ts";
import { KEY_MIGRATIONS } from "../../../services/trust/migrations/list.ts";
import { migrate } from "../../../shared/daemon/migrations/migrate.ts";
import { DATA_FORMAT, DATA_VERSIONS } from "../../../shared/daemon/migrations/versions.ts";
import { MANAGER_DATA_VERSION } from "../../../services/manager/migrations/version.ts";

afterEach(() => vi.useRealTimers());

function storeAt(version: number) {
  const store = {
    name: "the store",
    version,
    readVersion: () => store.version,
    writeVersion: (next: number) => void (store.version = next),
  };
  return store;
}

const recording = (title: string) => ({ title, run: (ran: string[]) => void ran.push(title) });

test("only the missing migrations run, and a failed one is repeated", async () => {
  const [store, ran, log] = [storeAt(1), [], { info: vi.fn<() => void>() }];
  const failing = { title: "third", run: () => Promise.reject(new Error("the disk is full")) };
  await expect(migrate(store, [recording("first"), recording("second"), failing], ran, log)).rejects.toThrow("disk");
  expect([ran, store.version]).toEqual([["second"], 2]);
  await migrate(store, ["first", "second", "third"].map(recording), ran, log);
  expect([ran, store.version]).toEqual([["second", "third"], 3]);
  await expect(migrate(store, [recording("first")], ran, log)).rejects.toThrow("the store has data version 3");
});

test("a long migration logs its progress every five seconds", async () => {
  vi.useFakeTimers();
  const log = { info: vi.fn<(message: string, fields: object) => void>() };
  const run = (_: unknown, onItem: () => void) => {
    for (let item = 0; item < 12; item++) {
      vi.advanceTimersByTime(1000);
      onItem();
    }
  };
  await migrate(storeAt(0), [{ title: "slow", run }], undefined, log);
  expect(log.info.mock.calls).toMatchObject([
    ["Still migrating stored data", { migration: "slow", items: 5 }],
    ["Still migrating stored data", { items: 10 }],
    ["Migrated stored data", { items: 12 }],
  ]);
});

test("the versions that other programs check are the lengths of the lists", () => {
  expect(DATA_VERSIONS).toEqual({ space: SPACE_MIGRATIONS.length, ledger: LEDGER_MIGRATIONS.length });
});

// If this fails after a release, raise DATA_FORMAT too. Otherwise a rollback would start that release on migrated data.
test("the data format stands for these lists, and the image has it as a label", () => {
  const lengths = [SPACE_MIGRATIONS, LEDGER_MIGRATIONS, STATE_MIGRATIONS, KEY_MIGRATIONS].map(({ length }) => length);
  expect([DATA_FORMAT, ...lengths, MANAGER_DATA_VERSION]).toEqual([10, 5, 1, 2, 1, 3]);
  const dockerfile = readFileSync(new URL("../../../Dockerfile", import.meta.url), "utf8");
  expect(dockerfile).toContain(`cotal-data-format="${DATA_FORMAT}"`);
});
