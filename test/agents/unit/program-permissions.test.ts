/** Cotal cannot make an SDK program ask for permission. */
import { expect, test } from "vitest";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";

const warningsWith = (field: string) =>
  parsePersona(`---\nagent: program\ncommand: [node, lead.mts]\n${field}\n---`, "lead.md").warnings;

test("a program's file gets a warning only if it sets permissions: ask itself", () => {
  expect(warningsWith("role: lead")).toEqual([]);
  expect(warningsWith("permissions: ask")).toEqual([expect.stringContaining("ask is not enforced")]);
});
