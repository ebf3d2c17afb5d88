import { test } from "vitest";
import { expectProjectContinues } from "./projects.ts";
import { FIFTH_RELEASE, FOURTH_RELEASE, SEVENTH_RELEASE, SIXTH_RELEASE, THIRD_RELEASE, hasRelease } from "./release.ts";

test.runIf(hasRelease).each([THIRD_RELEASE, FOURTH_RELEASE, FIFTH_RELEASE, SIXTH_RELEASE, SEVENTH_RELEASE])(
  "the work in a project of %s continues, and its CLI still works",
  (release) => expectProjectContinues(release),
  900_000,
);
