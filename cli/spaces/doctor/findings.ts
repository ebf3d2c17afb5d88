/** Prints a `cotal doctor` finding. */
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";

export function printFinding(out: Output, finding: Finding): void {
  const { check, level, message, next } = finding;
  const mark = out.style(level === "error" ? "red" : "yellow", level);
  out.item(
    { kind: "finding", check, level, message, next },
    `${mark} ${oneLine(check)}: ${oneLine(message)}`,
    `  next: ${oneLine(next)}`,
  );
}
