/** Warns if the trust program could not recover the deliveries that the broker lost while it applied a changed account. */
import { z } from "zod";
import { warn } from "../core/connection/project-notices.ts";
import type { Output } from "../core/output/output.ts";

const Reply = z.looseObject({ lateDeliveries: z.string() });

export function warnOfLateDeliveries(out: Output, trustReply: unknown): void {
  const why = Reply.safeParse(trustReply).data?.lateDeliveries;
  if (why === undefined) return;
  warn(out, `some messages may be delivered 60 seconds late (${why})`, "none is lost, so no action is needed");
}
