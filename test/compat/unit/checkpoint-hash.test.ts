/** A host can continue another release's run only if both hash the same fields of a checkpoint's change and review. */
import { expect, test } from "vitest";
import { z } from "zod";
import { compile } from "../../../shared/changes/language/program.ts";
import { STEPS } from "../../../shared/changes/language/steps.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { dryRun, parseScript } from "../../../shared/workflows/language/index.ts";

type Shape = { properties?: Record<string, Shape>; items?: Shape; anyOf?: Shape[]; enum?: string[] };

/** Constants count too, because an earlier release refuses one that it does not know. */
function hashedPaths(shape: Shape, path: string, unhashed?: ReadonlySet<string>): string[] {
  const fields = Object.entries(shape.properties ?? {}).filter(([name]) => unhashed?.has(name) !== true);
  const inner = [...(shape.anyOf ?? []), ...(shape.items === undefined ? [] : [shape.items])];
  return [
    path,
    ...(shape.enum ?? []).map((constant) => `${path}=${constant}`),
    ...fields.flatMap(([name, field]) => hashedPaths(field, `${path}.${name}`, unhashed)),
    ...inner.flatMap((each) => hashedPaths(each, path, unhashed)),
  ];
}

// These digests come from the source of 0.6.0. Do not change them: list a new field in the option's `unhashed`.
test.each([
  ["change", "sha256:066e89615bfce3db647795e841bbb9d9cb43814e9889562be4c015c2918ab2ac"],
  ["review", "sha256:f9388b9076cbea838814a88138aeddc2eb9636d513f53b81a43296865e1d47a8"],
])("the hash of a checkpoint's %s has the fields that it had in 0.6.0", (option, released) => {
  const { schema, unhashed } = STEPS.signatureOf("checkpoint").options.get(option)!;
  const paths = hashedPaths(z.toJSONSchema(schema!, { io: "input" }) as Shape, option, unhashed);
  expect(canonicalDigest([...new Set(paths)].toSorted())).toBe(released);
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
