import { cpSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { scratchDirectory } from "../../upgrade/release.ts";

test("a team file and a persona with all the common fields load with their meaning", () => {
  const [files, project] = [join(import.meta.dirname, "every-field"), scratchDirectory()];
  cpSync(join(files, "cotal.yaml"), join(project, "cotal.yaml"));
  cpSync(join(files, "complete.md"), join(project, ".cotal", "agents", "complete.md"));
  const { space, personas, warnings } = readTeamFile(join(project, "cotal.yaml"));
  const complete = {
    role: "review",
    kind: "agent",
    description: "Reviews changes",
    tags: ["code", "tests"],
    subscribe: ["general"],
    allowSubscribe: ["general", "team.>"],
    allowPublish: ["general"],
    quiet: ["team.news"],
    muted: ["team.noise"],
    agent: "acp",
    model: "4.10",
    variant: "high",
    launchOptions: { verbose: "true" },
    capabilities: ["com.example.words:worker"],
    owner: "u_example",
    command: ["node", "agent.js"],
    env: ["API_KEY"],
    cwd: "src",
    permissions: "deny",
    acceptFrom: ["cli"],
    turnTimeout: 600_000,
    stopWhenIdle: 300_000,
    maxTurnsPerHour: 10,
    maxTokensPerDay: 1_000_000,
    supervise: { maxRestarts: 2, restartWindow: 60_000 },
    instructions: "Review each change.",
    metadata: { colour: "blue" },
  };
  expect({ space, warnings }).toEqual({ space: "main", warnings: [] });
  expect(personas).toMatchObject([
    { ...complete, name: "complete" },
    { ...complete, name: "by_path", allowPublish: ["general", "reviews"] },
    {
      ...complete,
      name: "overridden",
      model: "other",
      supervise: false,
      allowSubscribe: ["general", "team.>", "reviews"],
    },
    { name: "inline", agent: "scripted", instructions: "Be brief.", subscribe: ["reviews"], permissions: "ask" },
  ]);
});
