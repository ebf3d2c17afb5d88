import { test } from "vitest";
import { expectProjectContinues } from "./projects.ts";
import { FOURTH_RELEASE, hasRelease } from "./release.ts";

test.runIf(hasRelease)(
  `the work in a project of ${FOURTH_RELEASE} continues, and its CLI still works`,
  () => expectProjectContinues(FOURTH_RELEASE),
  900_000,
);
