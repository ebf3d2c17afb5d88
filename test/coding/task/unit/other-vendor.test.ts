/** Which agent program takes over when the first has reached its usage limit. */
import { expect, test } from "vitest";
import { otherVendor } from "../../../../coding/cli/task/other-vendor.ts";
import { directoryWith } from "../../../agents/support/program-directory.ts";

test("the other vendor is a second installed program", () => {
  const env = { HOME: directoryWith(), ANTHROPIC_API_KEY: "unused", OPENAI_API_KEY: "unused" };
  const both = { ...env, PATH: directoryWith("claude-agent-acp", "codex-acp") };
  expect((["claude", "codex", "scripted"] as const).map((own) => otherVendor(own, both))).toEqual([
    "codex",
    "claude",
    undefined,
  ]);
  expect(otherVendor("claude", { ...env, PATH: directoryWith("claude-agent-acp") })).toBeUndefined();
});
