/** One process of the trust program runs several commands. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startTrust } from "../../launcher/processes/trust-program.ts";
import { updateSpaces } from "../../launcher/stack/renewal.ts";

function start(signal?) {
  const state = mkdtempSync(join(tmpdir(), 'cotal "é" '));
  const trust = startTrust(signal);
  onTestFinished(() => trust.close().then(() => rmSync(state, { recursive: true })));
  return { ...trust, state, init: (port) => trust.run("init", { state, host: "127.0.0.1", port }) };
}

test("each command gets its own reply, and none runs after a failure", async () => {
  const { run, init, state } = start();
  const config = join(state, "broker", "nats-server.conf");
  expect(await init("4001")).toEqual({ kind: "broker-config", config });
  expect(await run("renew", { state })).toEqual({ kind: "renewed" });
  await expect(run("space", { state })).rejects.toMatchObject({ code: "bad-request", message: "--space is missing" });
  await expect(init("4002")).rejects.toThrow("exited with 1 and no result");
  expect(readFileSync(config, "utf8")).toContain(":4001");
});

test("a program that is cancelled between two commands fails the second", async () => {
  const cancel = new AbortController();
  const { init } = start(cancel.signal);
  await init("4001");
  cancel.abort();
  await expect(init("4001")).rejects.toMatchObject({ code: "cancelled" });
});

test("one process updates all spaces, and a new one continues after a space that fails", async () => {
  const { state } = start();
  const sent: string[][] = [];
  // These real processes run `renew`, which needs no broker, and fail for one space.
  const startCounted = (signal) => {
    const [trust, spaces] = [startTrust(signal), [] as string[]];
    sent.push(spaces);
    const run = (_command, { space }) => (spaces.push(space), trust.run("renew", space === "bad" ? {} : { state }));
    return { ...trust, run };
  };
  const events: object[] = [];
  const options = { state, report: (event) => events.push(event), signal: new AbortController().signal };
  await updateSpaces(options, "", [], startCounted);
  await updateSpaces(options, "", ["a", "b", "bad", "c", "d"], startCounted);
  expect(sent).toEqual([
    ["a", "b", "bad"],
    ["c", "d"],
  ]);
  expect(events).toMatchObject([{ kind: "warning", message: "space bad: --state is missing" }]);
});
