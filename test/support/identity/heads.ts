/** Governance heads for capability tests. */
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type GovernRow, type GovernedCommand, nextGovernanceHead } from "../../../shared/endpoints/rows/instances.ts";
import { put } from "../broker/raw-jetstream.ts";
import type { TestSpace } from "../spaces/space.ts";

const HEX = "ab".repeat(32);

/** The head after one registration of these commands. */
export function headOf(endpoint: string, commands: readonly GovernedCommand[]): GovernRow {
  return nextGovernanceHead(undefined, {
    endpoint,
    registration: { opId: "op1", instanceId: "i".repeat(26), specDigest: `sha256:${HEX}` },
    bindings: [],
    clusters: [],
    commands,
  });
}

/** Its key in the records bucket. */
export const headKey = (endpoint: string): string => recordKey("govern", { endpoint });

/** Writes a head into a running space, as its provisioner would. */
export async function putHead(space: TestSpace, head: GovernRow, name?: string): Promise<void> {
  const at = name ?? space.spaces[0] ?? "main";
  const key = kvKey(spaceNames(at).bucket.records, headKey(head.endpoint));
  const { error } = await put(await space.store(at), key, JSON.stringify(head));
  if (error !== undefined) throw new Error(`the head was not stored: ${error.description ?? error.code}`);
}

/** An echo endpoint with two default commands (one targeted) and one that requires `audit`. */
export const ECHO = "com.example.echo";
export const echoHead = headOf(ECHO, [
  { command: "say" },
  { command: "stop", modes: ["self", "owner", "any", "child", "ledger", "handle", "exact"] },
  { command: "log", capability: "audit" },
]);
