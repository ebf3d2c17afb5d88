import { describe, expect, test } from "vitest";
import { memoryTree } from "../../../scripts/check/tree.ts";
import { checkWords } from "../../../scripts/check/words.ts";

const problemsOf = (text: string): readonly string[] => checkWords(memoryTree({ "docs/a.md": text })).problems;

describe("the word check", () => {
  test.each([
    "see /work/main/README.md",
    'const home = "/root/.cotal";',
    "/root",
    "file:///work/x",
    "open /Users/someone/x",
    "https://registry.npmjs.org/zod",
    "npm config set registry.npmjs.org",
    "http://registry.internal:4873/",
    "//host/:_authToken=x",
  ])("rejects %s", (text) => {
    expect(problemsOf(text)).toHaveLength(1);
  });

  test.each([
    "services/workflow/main.ts and docs/work/notes",
    "join(`${folder}/root`)",
    "./work/x and ../root",
    "/workflows and /rooted",
    "registry.registerMetric(counter)",
    "the registry of kinds",
    "/srv/cotal",
  ])("allows %s", (text) => {
    expect(problemsOf(text)).toEqual([]);
  });

  test.each([
    "// Only the authority plane writes.",
    "type PlaneDeps = {};",
    "export { Plane };",
    "if (holdsPlane()) planeSubject();",
    "// Served on both faces.",
    "const route: FaceRoute = publicFace;",
    "// Reads the capability file.",
  ])("rejects %s in shipped code only", (text) => {
    expect(checkWords(memoryTree({ "services/a.ts": text })).problems).toHaveLength(1);
    expect(problemsOf(text)).toEqual([]);
  });

  test.each([
    'join(state, "run/plane.json"); const key = "plane"; // auth-plane',
    "const answer = { plane: service, face: listener }; answer.plane;",
    "export { type PlanEdit }; // An interface, on the surface.",
    'file: "/keys/face.capability", reason: "view-face"',
    "// Needs the capability spawn.",
  ])("allows the stored or unrelated names in %s", (text) => {
    expect(checkWords(memoryTree({ "services/a.ts": text })).problems).toEqual([]);
  });

  test("skips binary files and reports the line", () => {
    expect(problemsOf("\0 /work/x")).toEqual([]);
    expect(problemsOf("a\nb /work/x")[0]).toMatch(/^docs\/a\.md:2: /);
  });
});
