import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "rolldown";
import { parseSync } from "rolldown/utils";
import { expect, onTestFinished, test } from "vitest";
import { lazyShapes, withGetters } from "../../../scripts/build/lazy-shapes.ts";
import { digests } from "../support/builtin-digests.ts";

const rewrite = (code: string) => withGetters(code, parseSync("schemas.ts", code).program);

test("calls in module-level object schemas become getters, also when nested", () => {
  expect(rewrite('/* § */ z.object({ a: z.strictObject({ "b-c": f() }), d, e: g }).refine(i);')).toBe(
    '/* § */ z.object({ get a() { return z.strictObject({ get "b-c"() { return f(); } }); }, d, e: g }).refine(i);',
  );
});

test.each([
  "const schema = (limit) => z.object({ a: z.int().max(limit) });",
  "class A { schema = z.object({ a: this.b() }); }",
  "for (let n = 0; n < 2; n += 1) all.push(z.object({ a: z.literal(n) }));",
  "z.object(shape).meta({ a: f() });",
  "z.object({ ...base, a: f(), b });",
  "other({ a: f() });",
])("%s stays as it is", (code) => {
  expect(rewrite(code)).toBe(code);
});

test("the built-in contracts have the same digests in a bundle as in the source", async () => {
  const folder = mkdtempSync(join(tmpdir(), "cotal-shapes-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [input, file] = [join(import.meta.dirname, "..", "support", "builtin-digests.ts"), join(folder, "digests.mjs")];
  await build({ input, platform: "node", plugins: [lazyShapes()], output: { file, codeSplitting: false } });
  expect(((await import(file)) as { digests: unknown }).digests).toEqual(digests);
});
