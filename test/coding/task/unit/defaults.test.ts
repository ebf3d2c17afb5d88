/** The defaults of `cotal do` in `cotal.yaml`, and the choice of a model. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withDefaults } from "../../../../coding/cli/task/defaults.ts";
import { optionsOf } from "../../../../coding/cli/task/earlier.ts";
import { personaFields } from "../../../../coding/cli/task/models.ts";
import { readTeamFile } from "../../../../shared/agents/files/team-file.ts";
import { writeFiles } from "../../../support/changes/repository.ts";

const FILE = "do:\n  coder: claude\n  model: opus\n  reviewer: codex\n  reviewerEffort: high\n  budget: [5usd, 30m]\n";

function projectWith(text: string): string {
  const directory = mkdtempSync(join(tmpdir(), "cotal-defaults-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFiles(directory, { "cotal.yaml": text });
  return directory;
}

const read = (text: string, given = {}) => withDefaults(projectWith(text), given);

test("the file's defaults apply and are shown, unless the user gives the option", () => {
  const all = { coder: "claude", model: "opus", reviewer: "codex", reviewerEffort: "high", budget: "5usd,30m" };
  const rows = [["cotal.yaml", "coder claude, model opus, reviewer codex, reviewerEffort high, budget 5usd,30m"]];
  expect(read(FILE)).toEqual({ options: all, rows });
  expect(read(`\uFEFF${FILE.replaceAll("\n", "\r\n")}`).options).toEqual(all);
  expect(read(FILE, { model: "haiku" }).options).toEqual({ ...all, model: "haiku" });
  expect(read(FILE, { coder: "gemini" }).options).toEqual({ ...all, coder: "gemini", model: undefined });
  expect(read(FILE, { defaults: false })).toEqual({ options: { defaults: false }, rows: [] });
  expect(readTeamFile(join(projectWith(`apiVersion: cotal/v1\nkind: Mesh\n${FILE}`), "cotal.yaml")).personas).toEqual(
    [],
  );
});

test("a plan takes only the defaults that suit it", () => {
  const file = "do: { attempts: 2, jobs: 4, pr: true }";
  expect(read(file).options).toEqual({ attempts: 2, pr: true });
  expect(read(file, { isPartOfPlan: true }).options).toEqual({ isPartOfPlan: true, jobs: 4 });
  expect(read(file, { isPartOfPlan: true, approve: "end" }).options).toMatchObject({ pr: true });
});

test("the file's sandbox does not replace approvals, even in a follow-up, and the file cannot turn one off", () => {
  expect(read("do: { sandbox: true }").options).toEqual({ isConfined: true });
  expect(read("do: { sandbox: false }", { sandbox: true }).options).toEqual({ sandbox: true });
  expect(read("do: { sandbox: false }").options).toEqual({});
  expect(read("do: { sandbox: true }", { sandbox: false }).options).toEqual({ sandbox: false });
  const chosen = {
    coder: "claude",
    model: "opus",
    reviewer: "codex",
    sandbox: false,
    isSandboxed: true,
    isConfined: true,
  };
  const followUp = (given: object) =>
    optionsOf(
      { session: { me: { id: "me" } } } as never,
      { run: { startedBy: "me" }, input: { chosen } } as never,
      given,
    );
  expect(followUp({})).toMatchObject({ model: "opus", sandbox: undefined, isConfined: true });
  expect(followUp({ coder: "gemini" })).toMatchObject({ model: undefined, sandbox: undefined, isConfined: true });
});

test.each([
  ["do:\n  permissions: allow", "2: do.permissions: a repository cannot set this"],
  ["do:\n  follow: true", "do.follow: a repository cannot set this"],
  ["do:\n  approve: end", "do.approve: a repository cannot set this"],
  ["do:\n  coder: trusting", "do.coder: expected one of"],
  ["do:\n  fallback: trusting", "do.fallback: expected one of"],
  ["do:\n  model: opus", "do.model: its values depend on the agent program"],
  ["do:\n  coder: gemini\n  model: --yolo", "do.model: expected one name"],
  ["do:\n  reviewer-model: opus", "do.reviewer-model: unknown field"],
  ["do:\n  attempts: 6", "from 1 to 5"],
  ["do:\n  budget: much", "2: do.budget:"],
  ["Do:\n  sandbox: true", "Do: unknown field"],
])("%j is refused", (text, message) => {
  expect(() => read(text)).toThrow(message);
});

test("a program that lacks a setting says so", () => {
  const fields = (agent: string, choice: object) => personaFields("coder", { agent } as never, choice);
  expect(fields("codex", { model: "m", effort: "low" })).toEqual({ model: "m", variant: "low" });
  expect(() => fields("gemini", { effort: "low" })).toThrow("cannot use the effort low, because gemini has no such");
  expect(() => fields("scripted", { model: "m" })).toThrow("cannot use the model m");
});
