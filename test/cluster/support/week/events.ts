/** The routine events of a week. Renewals need none: they happen throughout, because lifetimes are short. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DAEMON_NAMES, type DaemonName } from "../../../../shared/identity/keys/daemons.ts";
import { runsOf } from "../../../../shared/workflows/client/runs.ts";
import { until } from "../../../support/until.ts";
import type { Orders } from "../everyday/orders.ts";
import { ANSWER_LIMIT_MS, type User, cotal, openSession } from "../everyday/user.ts";
import type { WeekSpace } from "./space.ts";

export type Week = {
  readonly space: WeekSpace;
  readonly user: User;
  readonly orders: Orders;
  /** Until when, in epoch milliseconds, a fault excuses disconnects and the failure of requests that have begun. */
  readonly excused: { until: number };
};
type WeekEvent = (week: Week) => Promise<unknown>;

/** How long two instances or two revisions share the work. */
const OVERLAP_MS = 8000;
const FAILOVER_MS = 30_000;
/** A manager's agents and worktrees stay on its machine, so removing a manager is not routine. */
const SCALED: readonly DaemonName[] = DAEMON_NAMES.filter((name) => name !== "manager");

async function scale({ space }: Week): Promise<void> {
  const added = await Promise.all(SCALED.map(space.addInstance));
  await sleep(OVERLAP_MS);
  await Promise.all(added.map(({ stop }) => stop()));
}

/** The steps of docs/operate/rotate.md. */
async function rotateKeys({ space, user }: Week): Promise<void> {
  await cotal(user, "keys", "rotate");
  for (const name of ["provisioner", "auth", "delivery", "manager", "workflow", "serving", "a2a"] as const) {
    await space.restart(name);
  }
  await sleep(space.credentialSeconds! * 1000);
  await cotal(user, "keys", "finish");
  await space.restart("auth");
}

/** The retention stays in force for the rest of the week. */
async function prune({ user }: Week): Promise<void> {
  const runs = runsOf(await openSession(user, "cli"));
  const { runId } = await runs.start({ source: "cotal.output(1);" });
  await cotal(user, "limits", "set", "work", "--age", "45s");
  const isPruned = () =>
    runs.get(runId).then(
      () => false,
      (error) => error.code === "not-found" || Promise.reject(error),
    );
  await until("a run has been pruned", () => sleep(2000).then(isPruned), ANSWER_LIMIT_MS);
}

/** Not routine: requests may fail at first. But no client may exit, and all must work again while the broker stays dead. */
async function loseBroker({ space, excused }: Week): Promise<void> {
  excused.until = Date.now() + FAILOVER_MS;
  await space.brokers[1]!.kill();
  await sleep(3 * FAILOVER_MS);
}

export const FAULTS: Readonly<Record<string, WeekEvent>> = { "lose a broker": loseBroker };

export const EVENTS: Readonly<Record<string, WeekEvent>> = {
  ...Object.fromEntries(DAEMON_NAMES.map((name) => [`restart ${name}`, ({ space }: Week) => space.restart(name)])),
  scale,
  "rotate keys": rotateKeys,
  "new revision": ({ orders }) => orders.deploy(() => sleep(OVERLAP_MS)),
  backup: ({ user }) => cotal(user, "backup", "main", join(user.directory, "backup")),
  prune,
};
