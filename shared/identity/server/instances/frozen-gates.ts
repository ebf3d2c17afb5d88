/**
 * Lists endpoint instances whose gate is frozen by an unfinished registration or takeover, for the operator (§13.1).
 *
 * Invariant: a gate's age is only reported, never acted on. The next registration checks whether the process that froze
 * it is gone (`barrier.ts`).
 */
import { parseDotForm } from "../../../core/contract/principals.ts";
import { EndpointGateRow, endpointOfGate } from "../../rows/endpoints.ts";
import type { GateOperation } from "../../rows/ledger.ts";

export type HeldEndpointGate = GateOperation & {
  readonly endpoint: string;
  readonly instanceId: string;
  readonly owner: string;
  /** When the gate was frozen, in epoch milliseconds by the broker's clock. */
  readonly sinceMs: number;
};

export type HeldEndpointGates = {
  readonly gates: readonly HeldEndpointGate[];
  /** Keys of corrupt rows. */
  readonly unreadable: readonly string[];
  /** Absent on the last page. */
  readonly cursor?: number;
};

/** A page of gate rows in order of last change. */
export type GatePage = {
  readonly rows: readonly { readonly key: string; readonly timeMs: number; readonly value: unknown }[];
  readonly cursor?: number;
};

export function frozenGatesIn({ rows, cursor }: GatePage): HeldEndpointGates {
  const gates: HeldEndpointGate[] = [];
  const unreadable: string[] = [];
  for (const { key, timeMs, value } of rows) {
    const instance = endpointOfGate(key);
    const gate = EndpointGateRow.safeParse(value).data;
    const who = gate === undefined ? undefined : parseDotForm(gate.principal);
    if (instance === undefined || gate === undefined || who === undefined) unreadable.push(key);
    else if (gate.state === "frozen") gates.push({ ...instance, owner: who.owner, ...gate.op, sinceMs: timeMs });
  }
  return { gates, unreadable, ...(cursor === undefined ? {} : { cursor }) };
}
