/** File locks are exclusive, are released when the holder exits, and leave no extra files. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withFileLock, withFileLockSync } from "../../../../shared/core/keys/file-lock.ts";
import { CotalError, ErrorCode } from "../../../../shared/core/contract/errors.ts";

const CHILD = join(import.meta.dirname, "..", "..", "support", "lock-child.ts");
const held = (): CotalError => new CotalError(ErrorCode.Unavailable, "held");

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "cotal-lock-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

test("a lock excludes other processes until its holder is killed", async () => {
  const at = folder();
  const path = join(at, "x.lock");
  const child = spawn(process.execPath, ["--expose-gc", CHILD, path], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  await once(child.stdout, "data");
  await expect(withFileLock({ path, waitMs: 50, held }, () => "in")).rejects.toMatchObject({ message: "held" });
  expect(() => withFileLockSync({ path, waitMs: 50, held }, () => "in")).toThrow("held");
  const ended = once(child, "close");
  child.kill("SIGKILL");
  await ended;
  expect(withFileLockSync({ path, waitMs: 0, held }, () => "in")).toBe("in");
  expect(readdirSync(at)).toEqual(["x.lock"]);
  expect([readFileSync(path, "utf8"), statSync(path).mode & 0o777]).toEqual(["", 0o600]);
});

test("excludes callers in one process, passes to a waiter and is released on a throw", async () => {
  const path = join(folder(), "below", "x.lock");
  const order: string[] = [];
  let end: () => void = () => undefined;
  const first = withFileLock({ path, waitMs: 60_000, held }, async () => {
    await new Promise<void>((resolve) => (end = resolve));
    order.push("first");
    throw new TypeError("broken");
  });
  const failed = first.then(
    () => "it ended",
    (thrown: unknown) => String(thrown),
  );
  expect(() => withFileLockSync({ path, waitMs: 0, held }, () => "in")).toThrow("held");
  const second = withFileLock({ path, waitMs: 60_000, held }, () => order.push("second"));
  end();
  expect(await failed).toContain("broken");
  await second;
  expect(order).toEqual(["first", "second"]);
});

test("fails clearly without running the callback if locking is impossible", () => {
  const at = folder();
  writeFileSync(join(at, "file"), "");
  for (const path of [at, join(at, "file", "x.lock")]) {
    expect(() => withFileLockSync({ path, waitMs: 0, held }, () => "in")).toThrow(/cannot lock/);
  }
});

test("names the addon if its binary cannot be loaded", () => {
  const at = folder();
  const flags = ["--no-addons", CHILD, join(at, "x.lock")];
  const { status, stderr } = spawnSync(process.execPath, flags, { encoding: "utf8", timeout: 20_000 });
  expect(stderr).toContain("x.lock: the package fs-native-extensions has no binary that this system can load");
  expect([status, readdirSync(at)]).toEqual([1, []]);
});
