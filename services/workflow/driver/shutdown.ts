/** Divides the time that a stopping host has (`COTAL_DRAIN_MS`) between finishing calls and releasing runs. */
import { workTimeOf } from "../../../shared/daemon/process/drain.ts";

const RELEASE_MS = 700;
const SPARE_MS = 100;

/** A run that is not released in this time, for example during an outage, is taken over as after a crash. */
export const timeToRelease = (drainMs: number): number => Math.max(0, workTimeOf(drainMs) - SPARE_MS);

/** A call that takes longer is left to the run's next driver. */
export const timeToFinishCalls = (drainMs: number): number => Math.max(0, workTimeOf(drainMs) - RELEASE_MS);
