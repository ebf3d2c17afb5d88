/** Reads and changes the space's limits on work and agents. */
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import type { CommandName } from "../../shared/endpoints/contract/schema/declare.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { RETENTION_CLUSTER, WorkLimits, type WorkLimitsChange } from "../../shared/spaces/contract/retention.ts";
import type { CommandClient } from "../core/connection/operator.ts";

/** Returns the limits as they are afterwards. An empty change only reads them. */
export function changeWorkLimits(client: CommandClient, change: WorkLimitsChange): Promise<WorkLimits> {
  addBuiltinEndpoint(EndpointName.Provisioner, RETENTION_CLUSTER);
  return client.askBuiltin(
    EndpointName.Provisioner,
    "work-limits" satisfies CommandName<typeof RETENTION_CLUSTER>,
    change,
    WorkLimits,
  );
}
