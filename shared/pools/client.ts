/** Reads the state of work pools. Only the operator and the manager may. */
import { POOLS_CLUSTER, type PoolInfo, type PoolsArgs } from "./contract/commands.ts";
import { type Call, callBuiltin } from "../endpoints/client/caller.ts";

export async function readPools(call: Call, args: PoolsArgs = {}): Promise<PoolInfo[]> {
  return (await callBuiltin(call, POOLS_CLUSTER, "pools", args)).pools;
}
