/** Finds the integer literals that JavaScript would round, such as 64-bit ids. */
import { isExactNumber } from "../../../core/contract/large-numbers.ts";
import { type Node, type Report, nodesIn } from "./tree.ts";

/** Such as `123`, `1_000` or `0xff`, but not `1.5` or `1e21`. */
const INTEGER = /^(?:[\d_]+|0[xob][\da-f_]+)$/i;

export function checkIntegers(tree: Node, error: Report): void {
  for (const node of nodesIn(tree)) {
    if (node.type !== "Literal" || typeof node.value !== "number" || Number.isSafeInteger(node.value)) continue;
    const { raw = "", value } = node;
    if (!INTEGER.test(raw) || isExactNumber(BigInt(raw.replaceAll("_", "")).toString())) continue;
    error("L1103", node, `${raw} would be rounded to ${value}`);
  }
}
