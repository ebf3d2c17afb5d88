/** Declares work pools, and registers endpoints that consist only of pools. */
import type { SessionOptions } from "../index.ts";
import { type CommandDeclaration, DEFAULT_CEILING } from "../../endpoints/contract/schema/declare.ts";
import type { PoolSettings } from "../../endpoints/contract/schema/documents.ts";
import { contractInvalid } from "../../endpoints/contract/schema/limits.ts";
import { hostEndpoint } from "./host.ts";
import type { HostedEndpoint } from "./host-types.ts";

type PoolFields = Pick<CommandDeclaration, "name" | "input" | "output" | "capability" | "modes" | "admissionCeiling">;

/**
 * Declares a command whose submissions wait in a queue until a worker takes them. See `startWorker`.
 *
 * By default, `capacity` is 10,000, `leaseMs` is 15 seconds, `expiryMs` is one day and `maxAttempts` is 5. With `modes`,
 * each item has a target, and ends as `expired` if that actor is retired first.
 * @see docs/services/pools.md#try-it
 */
export function definePool<const P extends PoolFields & Partial<PoolSettings>>(declaration: P) {
  const { capacity = 10_000, leaseMs = 15_000, expiryMs = 86_400_000, maxAttempts = 5 } = declaration;
  const pool: PoolSettings = { capacity, leaseMs, expiryMs, maxAttempts };
  // `admissionCeiling` limits a submission's bytes, nesting depth and number of JSON items.
  return { admissionCeiling: DEFAULT_CEILING, ...declaration, pool, class: "journal", effect: "write" } as const;
}

/**
 * Registers an endpoint that needs no running instance, because all its commands are pools. Needs `serve`.
 * @see docs/services/pools.md#try-it
 */
export async function registerVirtualEndpoint(
  options: SessionOptions,
  endpoint: Pick<HostedEndpoint, "endpoint" | "clusters" | "onTrouble">,
): Promise<void> {
  const other = endpoint.clusters.flatMap(({ commands }) => commands).find(({ pool }) => pool === undefined);
  if (other !== undefined) {
    throw contractInvalid(
      `a virtual endpoint cannot have the command ${other.name}, which needs a running instance`,
      "declare it with definePool, or use hostEndpoint",
    );
  }
  // Hosting registers the endpoint. The registration outlasts the instance, so stop it at once.
  const host = await hostEndpoint(options, { ...endpoint, handlers: {} });
  await host.drain();
}
