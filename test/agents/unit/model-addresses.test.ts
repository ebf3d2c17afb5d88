/** What `cotal team up` does in a Compose application with the laptop's address that `cotal init --model` has written. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { modelTeamText } from "../../../cli/agents/model-team.ts";
import { checkModelAddresses } from "../../../cli/agents/team/variables.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";

const LAPTOP = "http://127.0.0.1:11434/v1";

function check(url: string, env: Record<string, string>): void {
  const root = mkdtempSync(join(tmpdir(), "cotal-addresses-"));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  // Compose passes an unset variable on as an empty one.
  for (const [name, value] of Object.entries({ COTAL_TEAM_FILES: root, MODEL_URL: "", ...env }))
    vi.stubEnv(name, value);
  const file = join(root, "cotal.yaml");
  writeFileSync(file, modelTeamText("qwen3", { url }, {}));
  checkModelAddresses({ state: "/none", space: "main" }, readTeamFile(file));
}

test("a default address on loopback is refused", () => {
  expect(() => check(LAPTOP, {})).toThrow("MODEL_URL is not set, so lead would look");
});

test.each([
  ["an address in MODEL_URL", LAPTOP, { MODEL_URL: "http://ollama:11434/v1" }],
  ["a loopback address in MODEL_URL", LAPTOP, { MODEL_URL: LAPTOP }],
  ["a default address on another machine", "https://models.example.com/v1", {}],
  ["a default address on loopback outside Compose", LAPTOP, { COTAL_TEAM_FILES: "" }],
])("%s is accepted", (_, url, env) => {
  expect(() => check(url, env)).not.toThrow();
});
