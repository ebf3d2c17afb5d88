/**
 * Resolves a grant's capabilities to the commands that they allow, using each endpoint's governance head (§9, §13.9).
 *
 * Invariants
 * 1. It makes one leader read per named endpoint, all in parallel.
 * 2. An unregistered endpoint allows nothing and is listed in the result. A corrupt head is an error.
 * 3. Several capabilities for one endpoint allow the union of their commands, without duplicates.
 */
import {
  type Capability,
  CapabilityName,
  SERVE_CAPABILITY,
  grantsCommand,
  parseCapability,
} from "../../endpoints/contract/wire/capabilities.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { GovernRow } from "../../endpoints/rows/instances.ts";
import { type LedgerStore, readRow, corrupt } from "./store.ts";
import type { GrantedCommand } from "../../endpoints/permissions.ts";

export type ResolvedCapabilities = {
  readonly commands: readonly GrantedCommand[];
  /** Whether the actor may register and serve its owner's endpoints. */
  readonly serves: boolean;
  /** Named endpoints that are not registered. */
  readonly unregistered: readonly string[];
};

type EndpointCapability = Extract<Capability, { kind: "endpoint" }>;

export async function resolveCapabilities(
  ledger: Pick<LedgerStore, "read">,
  capabilities: readonly string[],
): Promise<ResolvedCapabilities> {
  const byEndpoint = new Map<string, EndpointCapability[]>();
  for (const text of capabilities) {
    const capability = parseCapability(text);
    if (capability?.kind !== "endpoint") continue;
    byEndpoint.set(capability.endpoint, [...(byEndpoint.get(capability.endpoint) ?? []), capability]);
  }
  const endpoints = [...byEndpoint.keys()].toSorted();
  const heads = await Promise.all(endpoints.map((endpoint) => readHead(ledger, endpoint)));
  const commands = heads.flatMap((head) =>
    head === undefined ? [] : allowedCommands(head, byEndpoint.get(head.endpoint) ?? []),
  );
  const anyTarget = capabilities.includes(CapabilityName.AnyTarget);
  return {
    commands: anyTarget ? commands.map((command) => ({ ...command, anyTarget })) : commands,
    serves: capabilities.includes(SERVE_CAPABILITY),
    unregistered: endpoints.filter((_, index) => heads[index] === undefined),
  };
}

async function readHead(ledger: Pick<LedgerStore, "read">, endpoint: string): Promise<GovernRow | undefined> {
  const key = recordKey("govern", { endpoint });
  const head = (await readRow(ledger, "records", key, GovernRow))?.value;
  if (head === undefined || head.endpoint === endpoint) return head;
  throw corrupt(key, "names another endpoint");
}

function allowedCommands({ endpoint, commands }: GovernRow, held: readonly EndpointCapability[]): GrantedCommand[] {
  return commands
    .flatMap((requirement): GrantedCommand[] => {
      const matching = held.filter((capability) => grantsCommand(capability, requirement));
      if (matching.length === 0) return [];
      const { command, modes, journal } = requirement;
      const scatter = matching.some((capability) => capability.scatter);
      return [{ endpoint, command, scatter, ...(modes === undefined ? {} : { modes }), ...(journal && { journal }) }];
    })
    .toSorted((a, b) => (a.command < b.command ? -1 : 1));
}
