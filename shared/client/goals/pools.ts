/** Reads the state of work pools. Only the operator and the manager may. */
import { POOLS_COMMAND } from "../../grants/commands.ts";
import { EndpointName } from "../../protocol/endpoint/names.ts";
import { POOLS_CLUSTER, type PoolInfo, PoolsAnswer, type PoolsArgs } from "../../protocol/pool/commands.ts";
import { addBuiltinEndpoint } from "../rpc/builtin-digests.ts";
import type { Call } from "../rpc/caller.ts";

export async function readPools(call: Call, args: PoolsArgs = {}): Promise<PoolInfo[]> {
  addBuiltinEndpoint(EndpointName.Provisioner, POOLS_CLUSTER);
  return PoolsAnswer.parse((await call(EndpointName.Provisioner, POOLS_COMMAND, args)).data).pools;
}
