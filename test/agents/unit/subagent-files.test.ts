/** Claude Code's subagent files, read as personas. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { refusal } from "../../support/refusal.ts";

const read = (fields: string, file = "reviewer.md") => parsePersona(`---\n${fields}\n---\nReview.\n`, file);

const EXAMPLES = `Checks a patch. Examples:

<example>
Context: A patch is ready.
user: "Is #12 fine?"
assistant: "I'll check: one moment."
</example>
<example>
user: 'And this?'
Agent: It is.
</example>`;

describe("an unquoted description", () => {
  test.each([
    "Use when: a patch is ready",
    "Ends with a colon:",
    '"Careful" reviews, for C# and issue #12: all of them',
    String.raw`Checks a patch.\n\n<example>\nuser: "Look"\n</example>`,
    "[Beta] Checks a patch",
    "[Beta]",
    "**Always** use it",
    "`git diff` reader",
    "First line: one\n  second line: two",
    "Triggers:\n- a patch: any\n- a release",
    'Samples:\nuser: "One"\nassistant: "Yes"\nuser: "Two"\nassistant: "No"',
    "An <example> that is never closed: yes",
    EXAMPLES,
  ])("%j is read whole, and so are the fields around it", (description) => {
    const { persona, warnings } = read(
      `acceptFrom: [lead]\ndescription: ${description}\nversion: 2\ncolor: blue\npermissions: deny\ntools: Read`,
    );
    expect(warnings).toEqual([]);
    expect(persona).toMatchObject({ description, acceptFrom: ["lead"], permissions: "deny", tools: ["Read"] });
    expect(persona.metadata).toEqual({ version: "2", color: "blue" });
    expect(parsePersona(formatPersona(persona), "other.md").persona).toEqual(persona);
    expect(read(`description: ${description}`).persona.description).toBe(description);
  });

  test("is shortened with a warning if it is too long", () => {
    const { persona, warnings } = read(`description: Use: ${"😀".repeat(3000)}`);
    expect(persona.description).toBe(`Use: ${"😀".repeat(2045)}…`);
    expect(warnings).toEqual([expect.stringContaining("2: description: only the first 4096 characters")]);
  });

  test.each([
    ["description: Use: it\n  permissions: deny", "3: permissions: cannot tell"],
    ["description: Use: it\n\tacceptFrom: lead", "3: acceptFrom: cannot tell"],
    ['description: Use: <example>\nacceptFrom: "*"\nuser: hello </example>', "3: acceptFrom: cannot tell"],
    ['description: "Set\npermissions: allow\nnote: to skip"', "3: permissions: cannot tell"],
    ["description: Use: it\npermissions = deny\nmodel: opus", "3: invalid YAML"],
    ["description: Use: it\npermissions: deny\npermissions: allow", "4: invalid YAML"],
    ["description: Use: it\npermissions：deny\nmodel: opus", "3: invalid YAML"],
    ["description: Use: it\nacceptFrom: *", "3: invalid YAML"],
    ["description: Use: it\nmore text\npermissions: always", "4: permissions: expected"],
    ["description: Use: it\nsubscribe: #general", "3: subscribe: YAML reads #general"],
  ])("does not hide or invent a field in %j", (fields, expected) => {
    expect(refusal(() => read(fields)).message).toContain(`reviewer.md:${expected}`);
  });

  test.each(["permisions: deny", "Permissions: deny", "accept_from: lead", "permissions deny", "- acceptFrom: lead"])(
    "warns about a following %j",
    (line) => {
      expect(read(`description: Use: it\n${line}`).warnings).toEqual([expect.stringContaining("reviewer.md:3: ")]);
    },
  );

  test("never changes the permissions that follow it", async () => {
    const pieces = ["a", ": ", " #", '"', "'", "\n", "\n  ", "<example>", "</example>", "|", "[", "user: ", "- ", "&"];
    let loaded = 0;
    await fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom(...pieces) }), (text) => {
        const fields = `description: ${text}\npermissions: deny\nacceptFrom: lead`;
        const { persona } = attempt(fields) ?? {};
        loaded += Number(persona !== undefined);
        return persona === undefined || (persona.permissions === "deny" && persona.acceptFrom?.join() === "lead");
      }),
      { seed: 1, numRuns: 500 },
    );
    expect(loaded).toBeGreaterThan(300);
  });
});

function attempt(fields: string) {
  try {
    return read(fields);
  } catch {
    return undefined;
  }
}

describe("tool lists", () => {
  const RULE = "Bash(git diff:*, git log:*)";
  test.each([
    ["Read, Grep,mcp__docs__get-page,", ["Read", "Grep", "mcp__docs__get-page"]],
    ["Read Grep Bash(git log:*)", ["Read", "Grep", "Bash(git log:*)"]],
    ['"Read", "Grep"', ["Read", "Grep"]],
    ["\n  - Read\n  - Grep", ["Read", "Grep"]],
    ["Bash(echo a: b) # a comment", ["Bash(echo a: b)"]],
    ["[]", []],
    ["none", []],
    ["", undefined],
  ])("%j is understood", (value, expected) => {
    for (const field of ["tools", "disallowedTools"] as const) {
      const { persona, warnings } = read(`${field}: ${value}`);
      expect([persona[field], warnings]).toEqual([expected, []]);
      expect(parsePersona(formatPersona(persona), "other.md").persona).toEqual(persona);
    }
  });

  test.each([`Read, ${RULE}`, `[Read, ${RULE}]`])("%j is not split in parentheses, but forbids each rule", (value) => {
    const { persona } = read(`tools: ${value}\ndisallowedTools: ${value}`);
    expect(persona.tools).toEqual(["Read", RULE]);
    expect(persona.disallowedTools).toEqual(["Read", RULE, "Bash(git diff:*)", "Bash(git log:*)"]);
    expect(parsePersona(formatPersona(persona), "other.md").persona).toEqual(persona);
  });

  test.each(["*", '"*"', "[*]", '["*"]', "\n  - *", "All tools"])("%j means every tool", (value) => {
    expect(read(`tools: ${value}`)).toEqual(read("tools:"));
    expect(read(`tools: Read\ndisallowedTools: ${value}`).persona).toEqual(read("tools: []").persona);
  });

  test.each([
    ["whatever it needs", ["not understood"], "cannot start"],
    ["All tools except Edit, Write", ["not understood"], "cannot start"],
    ["{write: false}", ["not understood"], "cannot start"],
    ["Read, a web browser", ["Read"], "left out: a web browser"],
    ['""', [], "allows no tools"],
  ])("%j loads with a warning", (value, expected, warning) => {
    const { persona, warnings } = read(`tools: ${value}`);
    expect([persona.tools, warnings]).toEqual([expected, [expect.stringContaining(warning)]]);
  });
});

test.each([
  ["name: Code Reviewer", "a.md", "code-reviewer"],
  ["name: Node.js Expert (v2)", "a.md", "node-js-expert-v2"],
  ["name: Révision: code", "a.md", "revision-code"],
  ["name: 审查", "review.md", "review"],
  ["color: red", "api.agent.md", "api-agent"],
])("%j in %s gets a valid name", (fields, file, name) => {
  expect(read(fields, file)).toMatchObject({ persona: { name }, warnings: [expect.stringContaining(`as ${name},`)] });
});

test("a valid name is kept, model: inherit sets no model, and other text may contain colons", () => {
  const { persona, warnings } = read("name: CodeReviewer\nmodel: inherit\nwhen: after: a patch");
  expect([persona.name, persona.model, warnings]).toEqual(["CodeReviewer", undefined, []]);
  expect(persona.metadata).toEqual({ when: "after: a patch" });
});

test.each([
  "permissionMode: bypassPermissions",
  "maxTurns: 5",
  "skills: one, two",
  "allowed-tools: Read",
  "hooks:\n  PreToolUse:\n    - command: ./check.sh",
])("%j has no effect, and a warning says so", (field) => {
  const { persona, warnings } = read(`description: Use: it\n${field}`);
  expect(persona).toMatchObject({ description: "Use: it", permissions: "ask" });
  expect(warnings).toEqual([expect.stringContaining(`3: ${field.split(":")[0]}: this field has no effect`)]);
});
