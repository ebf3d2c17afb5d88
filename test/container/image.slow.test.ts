/** Builds the image. This file starts first, so that compose.slow.test.ts finds every layer in Docker's cache. */
import { execa } from "execa";
import { expect, onTestFinished, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { checkout } from "../support/documented.ts";
import { IMAGE } from "./support/compose.ts";

test("the image builds, and its CLI runs without a network", { timeout: 1_200_000 }, async () => {
  // The cache depends on file modes, so this needs the same kind of copy as the Compose tests.
  const copy = checkout();
  onTestFinished(copy.remove);
  const run = execa({ cwd: copy.root, env: { COTAL_IMAGE: IMAGE }, stdin: "ignore" });
  await run`docker compose build trust`;
  expect((await run`docker run --rm --network none ${IMAGE} cotal --version`).stdout).toBe(manifest.version);
});
