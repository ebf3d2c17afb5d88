/** What a space is still doing, or has promised to do. Such work keeps it awake, and is listed before it is removed. */
import { z } from "zod";

export const OpenWork = z.object({
  kind: z.enum(["agent", "run", "schedule", "trigger", "approval", "action", "service", "manager"]),
  count: z.int().positive(),
  /** The first `MAX_WORK_NAMES` of them. */
  names: z.array(z.string()),
});
export type OpenWork = z.infer<typeof OpenWork>;

export const MAX_WORK_NAMES = 20;

/** Returns nothing if there are no names. */
export function openWorkOf(kind: OpenWork["kind"], names: readonly string[]): OpenWork[] {
  return names.length === 0 ? [] : [{ kind, count: names.length, names: names.slice(0, MAX_WORK_NAMES) }];
}
