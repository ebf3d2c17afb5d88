/** The console's procedures for everyone's requests. The `cotal console` command that signed the user in performs them. */
import type { z } from "zod";
import {
  OPERATOR_REQUESTS,
  type OperatorArgs,
  type OperatorRequestName,
  type OperatorResult,
} from "../../../cli/console/operator-messages.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Procedure, procedure } from "./procedure.ts";

export function askOperator<Name extends OperatorRequestName>(
  name: Name,
): Procedure<OperatorArgs<Name>, OperatorResult<Name>> {
  const { args: argsSchema, result }: { args: z.ZodType; result: z.ZodType } = OPERATOR_REQUESTS[name];
  return procedure(argsSchema, async ({ operator }, args) => {
    if (operator === undefined) {
      const next = "run cotal console without --as or --creds, where the space's state directory is";
      throw notExecuted(ErrorCode.PermissionDenied, "only the operator can do this", next);
    }
    return result.parse(await operator(name, args)) as OperatorResult<Name>;
  });
}

export const REQUEST_ADMIN = {
  requestList: askOperator("list"),
  requestTree: askOperator("tree"),
  requestTotals: askOperator("totals"),
  cancelAnyRequest: askOperator("cancel"),
  retryRequest: askOperator("retry"),
  eraseRequest: askOperator("erase"),
};
