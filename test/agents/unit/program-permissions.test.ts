/** Cotal cannot make an SDK program ask for permission. */
import { expect, test } from "vitest";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";

const warningsWith = (field: string) =>
  parsePersona(`---\nagent: program\ncommand: [node, lead.mts]\n${field}\n---`, "lead.md").warnings;

test("a program's file gets a warning only if it sets permissions: ask itself", () => {
  expect(warningsWith("role: lead")).toEqual([]);
  expect(warningsWith("permissions: ask")).toEqual([expect.stringContaining("ask is not enforced")]);
});

test("the file that team up stores for a program gets no warning, although it has the default permissions", () => {
  const { persona } = parsePersona("---\nagent: program\ncommand: [node, lead.mts]\n---", "lead.md");
  const stored = formatPersona(persona);

  expect(stored).toContain("permissions: ask");
  expect(parsePersona(stored, "lead.md").warnings).toEqual([]);
});
