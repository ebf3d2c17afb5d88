/** Generated histories of fixed seeds, for every landing. The README of this folder explains them. */
import { test } from "vitest";
import { expectRulesHold, runSeeds, seedsFrom } from "./run.ts";
import { buildVersion } from "./version.ts";

const HISTORIES = 24;

test("requests keep their rules in generated histories", async () => {
  const version = await buildVersion();
  await expectRulesHold(version, await runSeeds(version, seedsFrom(1, HISTORIES)));
}, 1_500_000);
