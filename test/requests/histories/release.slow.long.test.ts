/** Runs the same generated histories on the previous release and on this checkout. */
import { expect, test } from "vitest";
import { EIGHTH_RELEASE, hasRelease } from "../../upgrade/release.ts";
import { achievementsOf, lossesIn } from "./rules.ts";
import { FIXED_SEEDS, runSeeds } from "./run.ts";
import { buildVersion } from "./version.ts";

test.runIf(hasRelease)(
  "work that the previous release delivers or answers is still delivered or answered",
  { timeout: 3_600_000 },
  async () => {
    const released = await runSeeds(await buildVersion(EIGHTH_RELEASE), FIXED_SEEDS);
    const current = await runSeeds(await buildVersion(), FIXED_SEEDS);

    const compared = released.flatMap(({ model }) => achievementsOf(model));
    console.log(`The release has delivered or answered a request ${compared.length} times.`);
    expect(compared.length).toBeGreaterThan(FIXED_SEEDS.length);
    const losses = released.flatMap(({ seed, model }, at) =>
      lossesIn(current[at].model, achievementsOf(model)).map((loss) => `seed ${seed}: ${loss}`),
    );
    expect(losses).toEqual([]);
  },
);
