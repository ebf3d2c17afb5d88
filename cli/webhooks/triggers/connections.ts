/** Lets overlapping deliveries share their actor's connection, because signing in costs more than starting a run. */
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { Target } from "../../core/connection/target.ts";
import { withActorRuns } from "./actor.ts";

type Shared = { readonly runs: Promise<Runs>; readonly close: () => void; readonly openedAt: number; users: number };
export type WithRuns = <T>(actor: string, use: (runs: Runs) => Promise<T>) => Promise<T>;

/** A new connection picks up changes to the actor's permissions. */
const SHARE_MS = 10_000;

export function shareConnections(target: Target): WithRuns {
  const latest = new Map<string, Shared>();
  const open = (actor: string): Shared => {
    const unused = Promise.withResolvers<undefined>();
    const runs = new Promise<Runs>((resolve, reject) => {
      withActorRuns(target, actor, (connected) => {
        resolve(connected);
        return unused.promise;
      }).catch(reject);
    });
    return { runs, close: () => unused.resolve(undefined), openedAt: performance.now(), users: 0 };
  };
  return async (actor, use) => {
    const known = latest.get(actor);
    const shared = known && known.users > 0 && performance.now() - known.openedAt < SHARE_MS ? known : open(actor);
    latest.set(actor, shared);
    shared.users += 1;
    try {
      return await use(await shared.runs);
    } finally {
      shared.users -= 1;
      if (shared.users === 0) shared.close();
    }
  };
}
