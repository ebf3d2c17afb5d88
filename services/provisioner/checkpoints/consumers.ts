/** The durable consumers of checkpoint timers (§13.6). */
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { timerDurables } from "../../../shared/checkpoints/rows.ts";
import { type ConsumerSpec, daemonDurable } from "../../../shared/core/broker/consumers/durables.ts";

/** Requests to schedule a timer (`eptRequest` stream), and fired timers (`ept` stream). Their order does not matter. */
export function timerConsumers(space: string): { readonly requests: ConsumerSpec; readonly fires: ConsumerSpec } {
  const { eptRequest, ept } = spaceNames(space);
  const { eptSchedule, eptFire } = spaceSubjects(space);
  const { requests, fires } = timerDurables(space);
  return { requests: daemonDurable(eptRequest, requests, eptSchedule), fires: daemonDurable(ept, fires, eptFire) };
}
