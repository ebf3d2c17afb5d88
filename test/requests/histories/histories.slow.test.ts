/** Generated histories of fixed seeds, for every landing. The README of this folder explains them. */
import { test } from "vitest";
import { FIXED_SEEDS, expectRulesHold, runSeeds } from "./run.ts";
import { buildVersion } from "./version.ts";

test("requests keep their rules in generated histories", async () => {
  const version = await buildVersion();
  await expectRulesHold(version, await runSeeds(version, FIXED_SEEDS));
}, 1_500_000);
