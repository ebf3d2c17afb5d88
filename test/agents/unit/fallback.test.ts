/** Which fallbacks a persona gets, and what they may change. */
import { expect, test } from "vitest";
import { resolveFallbacks, withFallback } from "../../../shared/agents/programs/fallback.ts";
import { explainError, isQuotaEnd } from "../../../services/manager/runner/drivers/vendors.ts";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";

const personaOf = (name: string, fields: string, body = "") =>
  parsePersona(`---\n${fields.replaceAll("; ", "\n")}\n---\n${body}`, name).persona;

/** Resolves the fallbacks of the persona `a`. The program of `qwen` is not installed. */
function resolve(files: Record<string, string>, source: "file" | "defined" = "file") {
  const find = (name: string) =>
    Object.hasOwn(files, name) ? { persona: personaOf(name, files[name]), source: "file" as const } : undefined;
  const { fallbacks, ...rest } = resolveFallbacks({ ...find("a"), name: "a", source }, find, ({ agent }) => {
    if (agent === "qwen") throw new Error("qwen was not found");
    return agent;
  });
  return { names: fallbacks.map(({ name }) => name), ...rest };
}

test("a chain is followed once, past a fallback that cannot start, and a cycle says where it returns", () => {
  const files = { a: "agent: claude; fallback: b", b: "agent: qwen; fallback: c" };
  const problems = ["its fallback b cannot be used: qwen was not found"];
  expect(resolve({ ...files, c: "agent: codex; fallback: gemini" })).toEqual({ names: ["c", "gemini"], problems });
  expect(resolve({ ...files, c: "agent: codex; fallback: a" })).toEqual({ names: ["c"], returnsTo: 0, problems });
  expect(resolve({ ...files, c: "agent: codex; fallback: b" })).toEqual({ names: ["c"], returnsTo: 1, problems });
  const long = Array.from({ length: 12 }, (_, index) => [`p${index}`, `agent: codex; fallback: p${index + 1}`]);
  const chain = resolve({ a: "agent: claude; fallback: p0", ...Object.fromEntries(long) });
  expect([chain.names.length, chain.problems]).toEqual([8, [expect.stringContaining("at most 8")]]);
});

test.each([
  ["fallback: nobody", "agent: codex", "no persona or preset"],
  ["fallback: a", "agent: codex", "the persona itself"],
  ["fallback: b", "permissions: maybe", "expected ask, allow or deny"],
  ["fallback: b", "agent: terminal; command: sh", "must speak ACP"],
  ["fallback: b", "agent: acp; command: other", "obey permissions: ask"],
  ["fallback: b; tools: Read", "agent: codex", "would not obey tools"],
  ["fallback: b; disallowedTools: Bash", "agent: codex", "would not obey disallowedTools"],
  ["fallback: b", "agent: gemini; permissions: allow; launchOptions: {yolo: true}", "launchOptions"],
])("Claude with %s does not continue with %s", (own, b, problem) => {
  expect(resolve({ a: `agent: claude; ${own}`, b })).toMatchObject({
    names: [],
    problems: [expect.stringContaining(problem)],
  });
});

test("an agent that need not ask can continue with any ACP program, but a client's persona gets no file's command", () => {
  const files = { a: "agent: claude; permissions: allow; fallback: b", b: "agent: acp; command: other" };
  expect(resolve(files)).toEqual({ names: ["b"], problems: [] });
  expect(resolve(files, "defined")).toEqual({ names: [], problems: [expect.stringContaining("it sets command")] });
});

test("a fallback brings its program and its restrictions, and none of its rights", () => {
  const rules = (name: string) =>
    `permissionRules: [${["allow", "ask", "deny"].map((decision) => `{decision: ${decision}, command: ${name}}`).join(", ")}]`;
  const rulesOf = ({ permissionRules }) => permissionRules.map(({ decision, command }) => `${decision} ${command}`);
  const own = personaOf("a", `agent: claude; model: opus; env: A_KEY; tools: Read, Edit; ${rules("a")}`, "Review.");
  const rights = 'permissions: allow; acceptFrom: "*"; capabilities: spawn; allowPublish: all; cwd: /; role: boss';
  const limits = "maxTurnsPerHour: 999; maxTokensPerDay: 5; tools: Read, Bash";
  const fallback = personaOf("b", `agent: codex; ${rights}; ${limits}; ${rules("b")}`, "Be brief.");
  const merged = withFallback(own, fallback);
  expect({ ...merged, permissionRules: rulesOf(merged) }).toEqual({
    ...personaOf("a", "agent: codex; tools: Read; maxTurnsPerHour: 300; maxTokensPerDay: 5", "Review.\n\nBe brief."),
    permissionRules: ["allow a", "ask a", "deny a", "ask b", "deny b"],
  });
  const denying = withFallback(own, { ...fallback, permissions: "deny" });
  expect([denying.permissions, rulesOf(denying)]).toEqual(["deny", ["deny a", "deny b"]]);
});

test.each([
  ['Internal error: You\'ve hit your limit · resets 5pm: {"errorKind":"rate_limit"}', true],
  ["Internal error: You're out of extra usage", true],
  ['Credit balance is too low: {"errorKind":"billing_error"}', true],
  ["API Error: 400 You have reached your specified API usage limits.", true],
  ["You exceeded your current quota, please check your plan and billing details.", true],
  ["429 Quota exceeded for metric: GenerateRequestsPerMinute", false],
  ["429 Rate limit reached.", false],
  ["529 Overloaded", false],
  ["401 Invalid API key", false],
])("whether %s ends a quota: %s", (message, expected) => {
  expect(isQuotaEnd(explainError({ message }))).toBe(expected);
});
