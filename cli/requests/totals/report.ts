/** The totals as `cotal task usage` and the console get them. */
import { z } from "zod";
import { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import { TotalsPage } from "../../../shared/requests/contract/totals.ts";

/** It has the names that the query groups by. Requests that were sent by name have `agent` instead of `role`. */
export const TotalsGroup = z.object({
  day: z.string().optional(),
  requester: z.string().optional(),
  /** Set if that is a person whom a publication has admitted. */
  requesterName: z.string().optional(),
  role: z.string().optional(),
  agent: z.string().optional(),
  ...RequestUsage.shape,
});
export type TotalsGroup = z.infer<typeof TotalsGroup>;

export const TotalsReport = z.object({
  from: z.string(),
  to: z.string(),
  /** By day, and then with the most tokens first. */
  groups: z.array(TotalsGroup),
  total: RequestUsage,
  behind: TotalsPage.shape.behind,
  mayFallShort: TotalsPage.shape.mayFallShort,
});
export type TotalsReport = z.infer<typeof TotalsReport>;
