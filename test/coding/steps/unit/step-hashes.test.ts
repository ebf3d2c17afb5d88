/** A stored run replays only if this version hashes the same fields of each step's input as the one that recorded it. */
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import { dryRun, parseScript } from "../../../../shared/workflows/language/index.ts";
import { digestOfHashedInputs } from "../../../upgrade/hashed-inputs.ts";

// These digests come from the source of 0.6.0. Do not change them: list a new field in the option's `unhashed`.
test.each([
  ["checkpoint", "sha256:f5cc8c4bfc67ee17d3be034636b45181e098c6dfa966cd1e9711086adc9afd3b"],
  ["diff", "sha256:ac6c43e4a963a497177d3a2d3ff1c99cdeb7ad69e89015d41a092875f7f1788e"],
  ["exec", "sha256:2c6f574969fca540d54072ae95fc1104213f4e22cd317a709aa46847b1c064f5"],
  ["land", "sha256:a99fa50c5c9518ef6e98b3d53da144de85d064a49ae8bf3753f8502b665f5272"],
])("the hash of the step %s has the fields that it had in 0.6.0", (kind, released) => {
  expect(digestOfHashedInputs(kind)).toBe(released);
});

const ASKS = compile(`
  const change = await cotal.diff("work", { name: "test", check: "test" });
  await checkpoint("accept", "Land it?", { change });
`);

async function checkpointWith(range: object) {
  const run = { status: "passed", output: "" };
  const lines = { total: 2, ran: 0, notRun: [{ path: "a.js", ranges: [range] }], notMeasured: [], moreNotMeasured: 0 };
  const tests = { command: "t", before: run, after: { ...run, lines } };
  const script = parseScript({ test: { result: { evidence: { findings: [], moreFindings: 0, tests } } } });
  const { steps } = await dryRun(ASKS, { script, defaults: true });
  return steps.find(({ entry }) => entry.name === "accept")!;
}

test("a newer field is shown but not hashed, and a released field is hashed", async () => {
  const released = await checkpointWith({ first: 1, last: 1 });
  const withNewerField = await checkpointWith({ first: 1, last: 1, partly: true });
  const withOtherLines = await checkpointWith({ first: 1, last: 2 });
  expect(JSON.stringify(withNewerField.input)).toContain('"partly":true');
  expect(withNewerField.entry.inputHash).toBe(released.entry.inputHash);
  expect(withOtherLines.entry.inputHash).not.toBe(released.entry.inputHash);
});
