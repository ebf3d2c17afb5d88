/** A stored run replays only if this version hashes the same fields of each step's input as the one that recorded it. */
import { expect, test } from "vitest";
import { z } from "zod";
import { compile, STEPS } from "../../../shared/application/language.ts";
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

function digestOfHashedInputs(kind: string): string {
  const { params, options, hashed } = STEPS.signatureOf(kind);
  const fields = new Map([...params, ...options]);
  // An earlier release refuses a program that uses this option, and the hash of any other program does not have it.
  const released = hashed.filter((name) => name !== "jsonSchema");
  const paths = released.flatMap((name) => {
    const { schema = z.unknown(), unhashed } = fields.get(name) ?? {};
    return hashedPaths(z.toJSONSchema(schema, { io: "input", unrepresentable: "any" }) as Shape, name, unhashed);
  });
  // `since` had only one value, which `hashedPaths` does not list. A step with that value has the same hash as before.
  return canonicalDigest([...new Set(paths)].filter((path) => !path.startsWith("since=")).toSorted());
}

// These digests come from the source of 0.6.0. Do not change them: list a new field in the option's `unhashed`.
test.each([
  ["ask", "sha256:fbe6eee6ad299825a628165f68cf4d4b81558b076fb7745acc79ece804a98abe"],
  ["call", "sha256:4ee407af2f72aeba98ae6cd0ff686995dd3581ba2e8a93423ae8899f605107d7"],
  ["checkpoint", "sha256:f5cc8c4bfc67ee17d3be034636b45181e098c6dfa966cd1e9711086adc9afd3b"],
  ["child", "sha256:0d14a8f0988fea579004c7b71aa136e664507eac58207b4c0c674234b55f12d5"],
  ["conclave", "sha256:d0c0df72b79ca36b2f1856976213025c46aa767b00072e4f7a3c44b9189a4fa4"],
  ["defer", "sha256:067f33ee71044e9b421e11130ad2a9da83bca191e18a09da752d7cae7f211cac"],
  ["despawn", "sha256:e1a7c730afce36293258e2dbdcc01dbd8d782b2a1730cfd9c8afb99fa053d6ff"],
  ["diff", "sha256:ac6c43e4a963a497177d3a2d3ff1c99cdeb7ad69e89015d41a092875f7f1788e"],
  ["exec", "sha256:2c6f574969fca540d54072ae95fc1104213f4e22cd317a709aa46847b1c064f5"],
  ["fanOut", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["land", "sha256:a99fa50c5c9518ef6e98b3d53da144de85d064a49ae8bf3753f8502b665f5272"],
  ["monitor", "sha256:e1a7c730afce36293258e2dbdcc01dbd8d782b2a1730cfd9c8afb99fa053d6ff"],
  ["notify", "sha256:cbd2798e968dccab0b953b76ac5c0ccb4ad9e1b70a8b7bc02bd539836100f2d2"],
  ["once", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["parallel", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["participant", "sha256:4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945"],
  ["post", "sha256:5119e024eb0149e9e27d828be23cff7842afcf3742801fed6bbf282204fa6844"],
  ["race", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["receive", "sha256:68cf0b0b5d4687f49f8354a32980453628f53ad04f929fce68731abcf49ad823"],
  ["signal", "sha256:1c7cfd7d0dcbfd35fa7fc98458f6509467a0c8a8aaddcafef4b689cd83974610"],
  ["sleep", "sha256:4f90dcd5202c87b3d72f021e1d07a8c8c22eff4c7e350851431c59485700ef8c"],
  ["spawn", "sha256:6195ce27fafe95fccd2e2f5d1122c8af8f070417395e47f172bd4d37f55ebedd"],
  ["turn", "sha256:7800647361c537734601ebeaa08a5107dd4b5c62391581ba96ed676caf9d70bb"],
  ["wait", "sha256:a747cecfdcad0d19a56d5b63cae0334440e45863aae5610de962dfe3bf5d03c5"],
  ["waitUntil", "sha256:2c214c0bb37bb4ba052798aaf92cb0b391134cb95ba1d594db3c1cbca33d50c4"],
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
