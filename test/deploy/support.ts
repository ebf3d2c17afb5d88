/** A temporary directory that stands for an operator's checkout. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";
import { Checkout } from "../../cli/deployment/checkout.ts";

export function checkoutWith(files: Readonly<Record<string, string>> = {}, hostRoot = "/srv/cotal"): Checkout {
  const root = mkdtempSync(join(tmpdir(), "cotal-deployment-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const checkout = new Checkout(root, hostRoot);
  for (const [file, text] of Object.entries(files)) {
    checkout.makeFolder(dirname(file));
    writeFileSync(checkout.path(file), text, { mode: 0o600 });
  }
  return checkout;
}
