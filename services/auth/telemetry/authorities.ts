/** The metric of instance authorities: those of remote managers, environments and user-owned services. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import { type AuthorityRow, isInForce } from "../../../shared/identity/rows/authorities.ts";
import { AuthorityFamily } from "../../../shared/identity/rows/endpoints.ts";

/** Receives every authority that is not yet `revoked`. */
export type AuthoritySample = (unrevoked: readonly AuthorityRow[]) => void;

export function authorityTelemetry({ metrics }: Pick<Context<unknown>, "metrics">): (space: string) => AuthoritySample {
  const authorities = metrics.gauge({
    name: `${metrics.prefix}instance_authorities`,
    help: "Remote managers, environments and user-owned services, by state: `active`, or `revoking` if revoked but not yet confirmed disconnected. Always 0 unless this process is the primary.",
    labels: ["space", "family", "state"],
  });
  return (space) => (unrevoked) => {
    for (const family of AuthorityFamily.options) {
      const rows = unrevoked.filter((row) => row.family === family);
      const active = rows.filter((row) => isInForce(row, Date.now())).length;
      authorities.set({ space, family, state: "active" }, active);
      authorities.set({ space, family, state: "revoking" }, rows.length - active);
    }
  };
}
