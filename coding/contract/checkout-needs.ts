/** What the user must run in their checkout, because a change that landed there has other dependencies. */
import { z } from "zod";
import { printable } from "./printable.ts";

export const CheckoutNeed = z.object({
  /** The manifests and lockfiles that the change edits, from the root of the repository. */
  files: z.array(z.string()),
  /** Where to run the command, from the root of the repository. That is `.` for the root itself. */
  directory: z.string(),
  /** The program and its arguments. */
  command: z.array(z.string()),
});
export type CheckoutNeed = z.infer<typeof CheckoutNeed>;

/** Returns a sentence for each. No word of a command needs quotes in a shell. */
export function describeCheckoutNeeds(needs: readonly CheckoutNeed[] = []): string[] {
  return needs.map(({ files, directory, command }) => {
    const where = directory === "." ? "your checkout" : printable(directory);
    const edited = files.map((path) => printable(path)).join(", ");
    return `The change edits ${edited}, so run this in ${where}: ${printable(command.join(" "), 300)}`;
  });
}
