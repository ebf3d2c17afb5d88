/**
 * Keeps senders apart although the program has only one conversation, as a terminal has. The first sender and thread to
 * prompt it reserve that conversation until a fresh start, and all others are refused.
 */
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { REQUEST_ID } from "../../../../shared/requests/contract/requests.ts";
import type { TurnContext } from "../turns/context.ts";
import { threadKeyOf } from "./threads.ts";

type Context = Pick<TurnContext, "launch" | "store" | "isReserved">;

export const RESERVED = "its program has only one conversation, which another sender or thread is using";
export const howToShare = (agent: string): string =>
  `its owner can run cotal agent restart ${agent} --fresh, or set conversations: shared in its persona`;

/** Returns whether this sender may prompt the agent. Only its run and the run's agents use a run's agent. */
export function reserve({ launch, store, isReserved }: Context, from: string, contextId = ""): boolean {
  if (!isReserved || launch.belongsToRun === true) return true;
  // A request without a thread has its own id there.
  const thread = threadKeyOf(from, REQUEST_ID.test(contextId) ? "" : contextId);
  if (store.state.reservedFor === undefined) {
    store.state.reservedFor = thread;
    store.save();
  }
  return store.state.reservedFor === thread;
}

export function assertReserved(context: Context, from: string): void {
  if (reserve(context, from)) return;
  const { name } = context.launch.access;
  throw notExecuted(ErrorCode.FailedPrecondition, `${name} cannot be prompted: ${RESERVED}`, howToShare(name));
}
