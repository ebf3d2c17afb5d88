import { afterAll, vi } from "vitest";
import { TIMINGS_VARIABLE } from "../../../shared/core/async/timings.ts";

/** Call at the top of a test file to run its daemons with production lease, settle and poll times. */
export function useProductionTimings(): void {
  vi.stubEnv(TIMINGS_VARIABLE, "");
  afterAll(() => void vi.unstubAllEnvs());
}
