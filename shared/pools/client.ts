/** Reads the state of work pools. Only the operator and the manager may. */
import { POOLS_COMMAND } from "../core/contract/command-names.ts";
import { EndpointName } from "../endpoints/contract/wire/names.ts";
import { POOLS_CLUSTER, type PoolInfo, PoolsAnswer, type PoolsArgs } from "./contract/commands.ts";
import { addBuiltinEndpoint } from "../endpoints/client/builtin-digests.ts";
import type { Call } from "../endpoints/client/caller.ts";

export async function readPools(call: Call, args: PoolsArgs = {}): Promise<PoolInfo[]> {
  addBuiltinEndpoint(EndpointName.Provisioner, POOLS_CLUSTER);
  return PoolsAnswer.parse((await call(EndpointName.Provisioner, POOLS_COMMAND, args)).data).pools;
}
