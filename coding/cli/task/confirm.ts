/** Questions before a task starts. Only a person at a terminal gets them, so that scripts keep working. */
import { warn } from "../../../cli/core/connection/project-notices.ts";
import { hasKeyboard, readKey } from "../../../cli/workflows/run/keyboard.ts";
import type { Context } from "./task.ts";

type Asking = Pick<Context, "directory" | "out">;

export const canAsk = ({ directory, out }: Asking): boolean => directory !== undefined && !out.json && hasKeyboard();

/** Warns that a task may not be the one that the user meant. Returns false if the user then stops it. */
export async function confirmDespite(context: Asking, message: string, next: string): Promise<boolean> {
  warn(context.out, message, next);
  if (!canAsk(context)) return true;
  return (await readKey("Start it anyway? [y] yes  [n] no: ", ["y", "n"], new AbortController().signal)) === "y";
}
