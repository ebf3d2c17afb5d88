/** What the console server can ask `cotal console` to do as the operator. The server never gets that credential. */
import { z } from "zod";
import { RequestListArgs, RequestPage, Retried, RetryArgs } from "../../shared/requests/contract/admin.ts";
import { RequestHealth } from "../../shared/requests/contract/health.ts";
import { RequestState } from "../../shared/requests/contract/requests.ts";
import { TotalsQuery } from "../../shared/requests/contract/totals.ts";
import { Remainder } from "../../shared/spaces/contract/erasure.ts";
import { NamedTarget } from "../requests/erase/target.ts";
import { RequestTree } from "../requests/operator/tree-shape.ts";
import { TotalsReport } from "../requests/totals/report.ts";

/** An `ErasureReport`, whose `removed` has texts such as "2 files". */
const Erasure = z.object({
  state: z.enum(["erased", "copies-remain", "unfinished"]),
  removed: z.array(z.string()),
  remaining: z.array(Remainder).readonly(),
  neverReached: z.array(z.string()).readonly(),
});

export const SendingRun = z.object({ runId: z.string(), name: z.string() });
export type SendingRun = z.infer<typeof SendingRun>;

/** `unused` means that nothing needs it yet, so it has not been started. One that is `down` has a `problem`. */
const ProbedDaemon = z.object({
  name: z.string(),
  state: z.enum(["up", "down", "unused"]),
  problem: z.string().optional(),
});

/** `requester` is any name under which a requester is shown. */
const ListArgs = RequestListArgs.omit({ person: true }).extend({ requester: RequestListArgs.shape.person });

export const OPERATOR_REQUESTS = {
  daemons: { args: z.strictObject({}), result: z.object({ daemons: z.array(ProbedDaemon) }) },
  /** `runs` has the senders that are workflow runs, by address. */
  list: { args: ListArgs, result: RequestPage.extend({ runs: z.record(z.string(), SendingRun) }) },
  /** The check `requests` of `cotal doctor`. If it has no `health`, the messages say why. */
  health: {
    args: z.strictObject({}),
    result: z.object({ health: RequestHealth.optional(), messages: z.array(z.string()) }),
  },
  tree: { args: z.strictObject({ id: z.string().max(200) }), result: RequestTree },
  totals: { args: TotalsQuery, result: TotalsReport },
  /** The state is `cancelled` unless the request had already ended. */
  cancel: { args: RetryArgs.pick({ id: true }), result: z.object({ state: RequestState }) },
  retry: { args: RetryArgs, result: Retried },
  erase: { args: NamedTarget, result: Erasure },
};

export type OperatorRequestName = keyof typeof OPERATOR_REQUESTS;
export type OperatorArgs<Name extends OperatorRequestName> = z.infer<(typeof OPERATOR_REQUESTS)[Name]["args"]>;
export type OperatorResult<Name extends OperatorRequestName> = z.infer<(typeof OPERATOR_REQUESTS)[Name]["result"]>;
