/** Renames the settings in a `.env` that was written for 0.3.0 or earlier. Compose would ignore them without a warning. */
import type { Output } from "../../core/output/output.ts";
import type { Checkout } from "../checkout.ts";
import { EnvFile } from "../env-file.ts";
import { NEW_NAMES, settingSteps } from "./setting-steps.ts";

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

/** Prints the steps that only the operator can take. */
export function reportSettingSteps(checkout: Checkout, out: Pick<Output, "lines">): void {
  const steps = settingSteps(new EnvFile(checkout, ".env").values());
  out.lines(...steps.flatMap(({ message, next }) => [`Note: ${message}`, `  next: ${next}`]));
}
