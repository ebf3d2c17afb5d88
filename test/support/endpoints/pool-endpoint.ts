/** A virtual endpoint with the pools that a test declares, and actors that submit to it and work on it. */
import { connect } from "../../../shared/sdk/index.ts";
import { readPools } from "../../../shared/pools/client.ts";
import { defineCluster, definePool, registerVirtualEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import type { CommandDeclaration } from "../../../shared/endpoints/contract/schema/declare.ts";
import type { PoolSettings } from "../../../shared/endpoints/contract/schema/documents.ts";
import type { TestSpace } from "../spaces/space.ts";
import type { Minted } from "../spaces/clients.ts";

export const POOL_ENDPOINT = "com.example.pools";

/** A pool that takes and returns a string. */
export const textPool = (name: string, settings: Partial<PoolSettings> = {}) =>
  definePool({ name, input: z.string(), output: z.string(), ...settings });

export const staticLogin = (url: string, { text }: Pick<Minted, "text">) =>
  ({ servers: [url], presence: false, credentials: { kind: "static", text } }) as const;

export type PoolEndpoint = Awaited<ReturnType<typeof poolEndpoint>>;

export async function poolEndpoint(space: TestSpace, commands: readonly CommandDeclaration[]) {
  const endpoint = POOL_ENDPOINT;
  const service = staticLogin(space.url, await space.mint({ actor: "pools", capabilities: ["serve"] }));
  await space.call("endpoint-assign", { endpoint, owner: "acme" });
  const register = (revision: number, declared: readonly CommandDeclaration[]): Promise<void> => {
    const clusters = [defineCluster({ urn: `${endpoint}.v1`, revision, commands: declared })];
    return registerVirtualEndpoint(service, { endpoint, clusters });
  };
  await register(1, commands);
  const sessions = new AsyncDisposableStack();
  const open = async (actor: string, capability: string) => {
    const minted = await space.mint({ actor, capabilities: [capability] });
    const session = await connect(staticLogin(space.url, minted));
    sessions.defer(session.close);
    return { ...session, minted };
  };
  const asOperator = async (_: string, command: string, args: unknown) => ({
    data: await space.call(command, args),
    instanceId: "",
    epoch: 0,
  });
  return {
    register,
    caller: await open("caller", endpoint),
    openWorker: (actor: string) => open(actor, `${endpoint}:worker`),
    info: async (pool: string) => (await readPools(asOperator, { endpoint, pool, items: 10 }))[0],
    close: () => sessions.disposeAsync(),
  };
}
