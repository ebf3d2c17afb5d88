/** The runner's side of an SDK program's turns. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { Launch } from "../../../services/manager/runner/control/protocol.ts";
import { programTurns } from "../../../services/manager/runner/work/program-turns.ts";
import { openStatus } from "../../../services/manager/runner/status.ts";
import { openTranscript } from "../../../services/manager/runner/transcript.ts";

const from = "acme.cli";

function setUp() {
  const dir = mkdtempSync(join(tmpdir(), "cotal-turns-"));
  const context = {
    dir,
    launch: { persona: {} } as Launch,
    status: openStatus(dir),
    transcript: openTranscript(dir, []),
  };
  onTestFinished(() => {
    context.transcript.flush();
    rmSync(dir, { recursive: true });
  });
  return (startsBy: number) => programTurns(context, startsBy);
}

test("a turn fails if the program has asked for none by its deadline, until it asks", async () => {
  const turns = setUp()(0);
  expect(await turns.turn({ id: "early", from })).toMatchObject({ note: expect.stringContaining("takes no turns") });
  const asked = turns["turn-yield"]({});
  const result = turns.turn({ id: "late", from, prompt: "go" });
  await turns["turn-yield"]({ ended: { id: (await asked).turn?.id ?? "" } });
  expect(await result).toMatchObject({ status: "done" });
});

test("the next runner returns a stored result, and accepts its repeated yield", async () => {
  const start = setUp();
  const first = start(performance.now() + 60_000);
  const result = first.turn({ id: "one", from });
  const ended = { id: (await first["turn-yield"]({})).turn?.id ?? "", note: "went" };
  await first["turn-yield"]({ ended });
  const second = start(0);
  expect(await second["turn-yield"]({ ended: { ...ended, note: "again" } })).toEqual({});
  expect(await second.turn({ id: "one", from })).toEqual(await result);
  await expect(second["turn-yield"]({ ended: { id: "0".repeat(32) } })).rejects.toMatchObject({ code: "cancelled" });
});

test("a program gets the JSON Schema of an ask, and cannot end it with a value that does not match", async () => {
  const turns = setUp()(performance.now() + 60_000);
  const jsonSchema = { properties: { n: { const: 3 } } };
  const result = turns.turn({ id: "one", from, schema: {}, jsonSchema });
  const { turn } = await turns["turn-yield"]({});
  expect(turn.jsonSchema).toEqual(jsonSchema);
  await expect(turns["turn-yield"]({ ended: { id: turn.id, value: { n: 2 } } })).rejects.toThrow("field n");
  await turns["turn-yield"]({ ended: { id: turn.id, value: { n: 3 } } });
  expect(await result).toMatchObject({ status: "answered", value: { n: 3 } });
});
