import type { Node } from "acorn";

/** How a probe is inserted. `probes.cjs` has the text for each kind. */
export type ProbeKind = "statement" | "body" | "expression" | "property" | "no-arguments" | "impossible";

/** A range of a script that runs only under a condition of its own. All numbers are offsets. */
export type Region = {
  readonly start: number;
  readonly end: number;
  /** Where the region's first token is. */
  readonly token: number;
  /** Absent if nothing runs here, as in the header of a function. Regions inside it may still have probes. */
  readonly probe?: { readonly kind: ProbeKind; readonly start: number; readonly end: number };
  readonly isFunction?: boolean;
};

/** Lists the nodes that are not types, parents first. */
export function codeNodesOf(program: Node): Node[];
export function codeChildrenOf(node: Node): Node[];
/** Returns the regions in source order. Each comes before those inside it. */
export function regionsOf(program: Node): Region[];
/** Returns a function that finds the innermost region at an offset. Call it with offsets in ascending order. */
export function regionFinder(regions: readonly Region[]): (offset: number) => Region | undefined;
