/** Disables the registration rate limit for tests that are not about it. */
import { type Buckets, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";

export const unlimitedBuckets: Buckets = createBuckets({ burst: 1_000_000, perMinute: 1_000_000 }, 100, () =>
  performance.now(),
);
