import { test } from "vitest";
import { expectProjectContinues } from "./projects.ts";
import { THIRD_RELEASE, hasRelease } from "./release.ts";

test.runIf(hasRelease)(
  `the work in a project of ${THIRD_RELEASE} continues, and its CLI still works`,
  () => expectProjectContinues(THIRD_RELEASE),
  900_000,
);
