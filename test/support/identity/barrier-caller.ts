/** Calls the delivery service's connection checks as a daemon, with the keys in the state directory. */
import { randomBytes } from "node:crypto";
import { type Call, createCaller } from "../../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import {
  CONNECTION_CHECK_DEADLINE_MS,
  type PrincipalVerdict,
  PrincipalsAnswer,
} from "../../../shared/messaging/contract/delivery-shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { daemonCredential, freshHolder } from "./holders.ts";
import type { TestSpace } from "../spaces/space.ts";

export type BarrierCaller = {
  readonly call: Call;
  readonly evict: (...principals: readonly Principal[]) => Promise<PrincipalVerdict[]>;
  readonly liveness: (...principals: readonly Principal[]) => Promise<PrincipalVerdict[]>;
};

/** A caller with the front profile of one of the two authorised daemons. */
export async function barrierCaller(
  space: TestSpace,
  profile: "auth-server" | "provisioner",
  name = "main",
): Promise<BarrierCaller> {
  const fresh = freshHolder(`u_${"b".repeat(26)}`, `barrier_${profile.replace("-", "_")}`);
  const scope = { ...fresh, space: name, instanceId: fresh.holder.uid, epoch: 1 };
  const credential = await daemonCredential(space, profile, "front", scope);
  const connection = await space.open(credential);
  const call = createCaller({
    nc: connection.nc,
    space: name,
    caller: fresh.holder,
    name: fresh.holder.principal.actor,
    inboxPrefix: connection.inboxPrefix,
    denials: watchDenials(connection.nc),
    random: randomBytes,
  });
  const ask =
    (command: string) =>
    async (...principals: readonly Principal[]) => {
      const { data } = await call(
        EndpointName.Delivery,
        command,
        { principals },
        { deadlineMs: CONNECTION_CHECK_DEADLINE_MS },
      );
      return PrincipalsAnswer.parse(data).principals;
    };
  return { call, evict: ask("evict-principals"), liveness: ask("principal-liveness") };
}
