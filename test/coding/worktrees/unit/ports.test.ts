import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PortRanges } from "../../../../coding/manager/worktrees/resources/ports.ts";

function newRoot(): string {
  const root = mkdtempSync(join(tmpdir(), "cotal-ports-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  return root;
}

function startManager(root: string): { readonly ports: PortRanges; readonly stop: () => void } {
  const closing = new AbortController();
  onTestFinished(() => closing.abort());
  return { ports: new PortRanges(root, closing.signal), stop: () => closing.abort() };
}

/** Other tests choose ranges at random meanwhile, so the scenario is repeated if one takes this range. */
async function expectFreedRangeIsTaken(
  scenario: () => Promise<readonly [freed: number, taken: number]>,
): Promise<void> {
  let [freed, taken] = await scenario();
  for (let attempt = 1; freed !== taken && attempt < 5; attempt += 1) [freed, taken] = await scenario();
  expect(taken).toBe(freed);
}

test("a running manager's range is not given out, even in another directory, until it is released", () =>
  expectFreedRangeIsTaken(async () => {
    const [first, second] = [startManager(newRoot()).ports, startManager(newRoot()).ports];
    const port = await first.take(undefined);
    expect(await first.take(port)).not.toBe(port);
    expect(await second.take(port)).not.toBe(port);
    first.release(port, "unused");
    return [port, await second.take(port)];
  }));

test("a stopped manager's range is not given out while its reservation exists", () =>
  expectFreedRangeIsTaken(async () => {
    const root = newRoot();
    const [first, second, reservation] = [startManager(root), startManager(root), join(root, "reservation")];
    const port = await first.ports.take(undefined);
    first.ports.link(port, reservation);
    writeFileSync(reservation, "");
    first.stop();
    expect(await second.ports.take(port)).not.toBe(port);
    rmSync(reservation);
    return [port, await second.ports.take(port)];
  }));

test("a range is not given out while a program listens on one of its ports", () =>
  expectFreedRangeIsTaken(async () => {
    const { ports } = startManager(newRoot());
    const port = await ports.take(undefined);
    const server = createServer();
    await once(server.listen(port + 9, "127.0.0.1"), "listening");
    ports.release(port, "unused");
    expect(await ports.take(port)).not.toBe(port);
    await once(server.close(), "close");
    return [port, await ports.take(port)];
  }));
