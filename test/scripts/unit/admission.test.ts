/** When a test file may start beside others. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { waitForAdmission } from "../../support/harness/admission.ts";

function busyMachine(cores: number) {
  const folder = mkdtempSync(join(tmpdir(), "cotal-admission-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const state = { idleMs: 0 };
  const machine = { cores, idleMs: () => state.idleMs, pause: () => nextTurn() };
  const started = new Map<string, () => void>();
  const arrive = (name: string, reservedCores?: number) =>
    void waitForAdmission(folder, reservedCores, machine).then((end) => started.set(name, end));
  const startedSoFar = async () => {
    for (let turn = 0; turn < 30; turn += 1) await nextTurn();
    return [...started.keys()].join(" ");
  };
  return { folder, state, started, arrive, startedSoFar };
}

test("one file per core starts, and the others in order as a core is idle or too few are left", async () => {
  const { state, started, arrive, startedSoFar } = busyMachine(2);
  for (const name of ["a", "b", "c", "d"]) arrive(name);
  expect(await startedSoFar()).toBe("a b");
  state.idleMs += 1000;
  expect(await startedSoFar()).toBe("a b c");
  started.get("a")();
  expect(await startedSoFar()).toBe("a b c");
  started.get("b")();
  expect(await startedSoFar()).toBe("a b c d");
});

test("files that reserve cores start in order while those are free", async () => {
  const { started, arrive, startedSoFar } = busyMachine(2);
  for (const [name, cores] of Object.entries({ a: 1.2, b: 0.3, c: 0.4, d: 1, e: 0.1 })) arrive(name, cores);
  expect(await startedSoFar()).toBe("a b c");
  started.get("a")();
  expect(await startedSoFar()).toBe("a b c d e");
});

test("a file that reserves more cores than there are runs alone", async () => {
  const { started, arrive, startedSoFar } = busyMachine(2);
  for (const [name, cores] of Object.entries({ a: 0.1, b: Infinity, c: 0.1 })) arrive(name, cores);
  expect(await startedSoFar()).toBe("a");
  started.get("a")();
  expect(await startedSoFar()).toBe("a b");
  started.get("b")();
  expect(await startedSoFar()).toBe("a b c");
});

test("a worker that has exited holds nobody back", async () => {
  const { folder, arrive, startedSoFar } = busyMachine(1);
  const { pid } = spawnSync("true");
  for (const name of [`0-${pid}.waiting`, `1-${pid}.running`]) writeFileSync(join(folder, name), "");
  arrive("a");
  expect(await startedSoFar()).toBe("a");
});
