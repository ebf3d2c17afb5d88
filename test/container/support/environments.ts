/** A local space whose agent `boxed` runs in a Docker container of its own. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { expect } from "vitest";
import { cli } from "../../support/programs/cli.ts";
import { personaText, startManagedSpace } from "../../support/spaces/managed-space.ts";

export async function startEnvironmentSpace(image: string) {
  const space = await startManagedSpace();
  const persona = join(space.root, "boxed.md");
  writeFileSync(persona, personaText("agent: scripted", "env: MODEL_KEY"));
  const listed = () => space.json("environment", "list");
  space.defer(async () => {
    for (const { container } of await listed()) await execa`docker rm --force ${String(container)}`;
  });
  return {
    ...space,
    listed,
    create: (...args: string[]) =>
      cli(["environment", "create", persona, "--state", space.state, "--image", image, ...args], {
        env: { MODEL_KEY: "for-the-agent", OTHER_KEY: "for-the-host" },
      }),
    expectNothingLeft: async () => {
      expect([await listed(), await space.json("manager", "list")]).toEqual([[], []]);
      expect(await space.agents.list()).toEqual({ agents: [], unreachable: [] });
    },
  };
}
