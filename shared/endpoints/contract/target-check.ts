/** Schemas of `target-check`, which an endpoint uses to learn whether a call's target is still current. */
import { z } from "zod";
import { BodyTarget } from "./wire/envelope.ts";
import { isEndpointName } from "./wire/names.ts";

export const TargetCheckArgs = z.strictObject({
  endpoint: z.string().refine(isEndpointName, "not an endpoint name"),
  target: BodyTarget,
});
export type TargetCheckArgs = z.infer<typeof TargetCheckArgs>;

export const TargetCheckAnswer = z.looseObject({
  /** `stale` if the actor is active under another lifecycle or revision, and `unmapped` if it is not active. */
  state: z.enum(["current", "stale", "unmapped"]),
});
export type TargetCheckAnswer = z.infer<typeof TargetCheckAnswer>;
