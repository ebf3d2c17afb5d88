/** Follows the README's section on Compose. */
import { expect, onTestFinished, test } from "vitest";
import { checkout, codeBlocks } from "../../support/programs/documented.ts";
import { composeProject, removeImages } from "../support/compose.ts";

test("the README's team answers under Compose, also after a restart", { timeout: 1_800_000 }, async () => {
  const blocks = codeBlocks("README.md").map(({ text }) => text);
  const commands = blocks.find((text) => text.includes("deploy/connect cotal team up"));
  const answer = blocks.find((text) => text.includes("orders says"));
  await removeImages();
  const copy = checkout();
  const project = await composeProject({ root: copy.root });
  onTestFinished(() => project.down().finally(copy.remove), 300_000);

  const printed = await project.shell(`{ ${commands}\n} 2>&1`);
  expect(printed).toContain(answer);
  expect(printed).not.toContain("Warning");

  await project.compose("stop");
  expect(await project.shell(commands)).toContain(answer);
  expect(await project.shell("docker compose run --rm --no-deps -T cli doctor")).toContain("No problems found");
});
