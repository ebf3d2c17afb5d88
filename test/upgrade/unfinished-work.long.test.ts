import { test } from "vitest";
import { FIFTH_RELEASE, FOURTH_RELEASE, SECOND_RELEASE, SIXTH_RELEASE, hasRelease } from "./release.ts";
import { expectWorkContinues } from "./unfinished-work.ts";

test.runIf(hasRelease).each([SECOND_RELEASE, FOURTH_RELEASE, FIFTH_RELEASE, SIXTH_RELEASE])(
  "the work in a state directory and a backup of %s continues, and its CLI still works",
  (release) => expectWorkContinues(release),
  900_000,
);
