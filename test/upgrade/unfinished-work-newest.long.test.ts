/** This is a file of its own so that it can run beside the older releases. */
import { test } from "vitest";
import { LAST_TWO_RELEASES, hasRelease } from "./release.ts";
import { expectWorkContinues } from "./unfinished-work.ts";

test.runIf(hasRelease).each(LAST_TWO_RELEASES)(
  "the work in a state directory and a backup of %s continues, and its CLI still works",
  (release) => expectWorkContinues(release),
  900_000,
);
