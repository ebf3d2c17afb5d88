/** A run acts as its own actor (§14), with the same owner as its starter and at most the same permissions. */
import { z } from "zod";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";
import { LIFECYCLE_UID, PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import { actorPermissionFields } from "./actors.ts";

const token = z.string().regex(PRINCIPAL_TOKEN);

export const LifecycleRef = z.strictObject({ owner: token, actor: token, uid: z.string().regex(LIFECYCLE_UID) });
export type LifecycleRef = z.infer<typeof LifecycleRef>;

/** The most that a run may ever do. */
export const RunCeiling = z.strictObject(actorPermissionFields);
export type RunCeiling = z.infer<typeof RunCeiling>;

export const RunGrantRow = z.strictObject({
  v: z.literal(1),
  ...LifecycleRef.shape,
  state: z.enum(["active", "revoked"]),
  starter: LifecycleRef,
  ceiling: RunCeiling,
  /** The revision of the starter's grant at admission. */
  revision: z.int().nonnegative(),
});
export type RunGrantRow = z.infer<typeof RunGrantRow>;

export const runActor = (runId: string): string => `run_${digestHex(digestOf(runId)).slice(0, 32)}`;

export const isRunActor = (actor: string): boolean => /^run_[0-9a-f]{32}$/.test(actor);

/** `lifecycle` is `owner.actor.uid`. */
export const isRunLifecycle = (lifecycle: string): boolean => isRunActor(lifecycle.split(".")[1] ?? "");

/** A key in the auth bucket. */
export const runGrantKey = (actor: string): string => `rungrant.${actor}`;
