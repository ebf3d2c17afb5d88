/** What `cotal restore` and `deploy/restore` say about the tokens of A2A callers. */
import { z } from "zod";
import type { Output } from "../core/output/output.ts";

export const CallerTokensItem = z.object({
  kind: z.literal("caller-tokens"),
  space: z.string(),
  takenAt: z.string(),
  kept: z.array(z.string()).readonly(),
  ended: z.array(z.string()).readonly(),
});
export type CallerTokensItem = z.infer<typeof CallerTokensItem>;

const NEXT = "revoke such a caller again with cotal actor revoke, or give it a new token";

const warning = ({ takenAt }: CallerTokensItem): string =>
  `revocations after ${takenAt} are undone: a kept token works even if you have revoked or replaced it since`;

export const tokenLines = ({ kept, ended }: CallerTokensItem): string[] => [
  kept.length === 0 ? "No caller's token was kept." : `Kept the tokens of these A2A callers: ${kept.join(", ")}`,
  ...(ended.length === 0 ? [] : [`These callers need new tokens: ${ended.join(", ")}`]),
];

export const tokenWarningLines = (item: CallerTokensItem): string[] =>
  item.kept.length === 0 ? [] : [`Warning: ${warning(item)}`, `  next: ${NEXT}`];

export function printCallerTokens(out: Output, item: CallerTokensItem): void {
  out.item(item, ...tokenLines(item));
  if (item.kept.length > 0)
    out.notice({ kind: "warning", message: warning(item), next: NEXT }, tokenWarningLines(item).join("\n"));
}
