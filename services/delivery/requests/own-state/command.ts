/** The `own-state` command. A caller gets only what belongs to its own lifecycle, and nothing of an earlier actor of its name. */
import type { Caller } from "../../../../shared/core/contract/principals.ts";
import type { OwnStateAnswer, OwnStateArgs } from "../../../../shared/requests/contract/own-state.ts";
import type { RequestContext } from "../context.ts";
import { lifecycleOf } from "../lifecycles.ts";
import { addReadMarks } from "./read-marks.ts";
import { listOwnRequests } from "./requests.ts";

export async function handleOwnState(
  context: RequestContext,
  args: OwnStateArgs,
  caller: Caller,
): Promise<OwnStateAnswer> {
  const sender = { ...caller.principal, uid: lifecycleOf(context, caller) };
  if (args.op === "requests") return listOwnRequests(context, sender, args);
  return { marks: await addReadMarks(context, sender, args.add ?? []) };
}
