/** Deletes the files in which version 0.6.0 recorded its upgrades. Nothing reads them. */
import { rmSync } from "node:fs";
import type { Checkout } from "../checkout.ts";

export function removeObsoleteRecords(checkout: Checkout): void {
  for (const path of [".cotal/upgrade", ".cotal/deployed-commit"])
    rmSync(checkout.path(path), { recursive: true, force: true });
}
