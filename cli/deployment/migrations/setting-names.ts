/** Renames the settings in a `.env` that was written for 0.3.0 or earlier. Compose would ignore them without a warning. */
import type { Output } from "../../core/output/output.ts";
import type { Checkout } from "../checkout.ts";
import { EnvFile } from "../env-file.ts";

const NEW_NAMES = new Map([
  ["COTAL_AUTH_FACE", "COTAL_AUTH_LOOPBACK"],
  ["COTAL_FACE_PORTS", "COTAL_LOOPBACK_PORT"],
  ["COTAL_SECOND_FACE_PORTS", "COTAL_SECOND_LOOPBACK_PORT"],
]);

/** If a setting has a value under both names, the new name's applies. */
export function renameSettings(checkout: Checkout, out: Pick<Output, "lines">): void {
  const env = new EnvFile(checkout, ".env");
  const renamed = [...NEW_NAMES].filter(([name, newName]) => env.get(name) && !env.get(newName));
  if (renamed.length === 0) return;
  for (const [name, newName] of renamed) {
    env.remove(newName);
    env.rename(name, newName);
  }
  env.save();
  out.lines(...renamed.map(([name, newName]) => `Renamed ${name} to ${newName} in .env.`));
}
