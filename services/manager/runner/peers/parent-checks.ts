/** Continues the stored parents after a restart, and finds those that no reply would ever end. */
import { repeat } from "../../../../shared/core/async/retry.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { AnswerFiles } from "../answers/answer-files.ts";
import { addNotice, followChild } from "./child-replies.ts";
import { isAbandoned, isRequest } from "../work/waiting.ts";
import type { Child, Parent } from "../store.ts";
import type { TurnContext } from "../turns/context.ts";

const CHECK_MS = 30_000;
const NO_REPLY = "It has not replied to your last message. To wait longer, call cotal_request with replyTo as the id.";

/** Runs until the runner stops. */
export function watchParents(context: TurnContext): void {
  const { parents, stopping, transcript, timings } = context;
  for (const parent of parents.all())
    for (const child of parent.children) if (child.isAwaited) void followChild(context, parent, child);

  const resentBy = performance.now() + timings.startMs;
  const onError = (thrown: unknown): void =>
    transcript.add("runner", `Cannot check the work that waits for peers: ${toCotalError(thrown).message}`);
  const check = async (parent: Parent): Promise<void> => {
    const { key, request, hasWaited } = parent;
    const hasReply = hasWaited === true && parents.repliesTo(key).length > 0;
    const hasTurnQueued = hasReply || context.queue.all().some((input) => input.key === key);
    if (!(await isAbandoned(context, parent, { hasTurnQueued, resentBy })))
      return stopWaitingAfterThanks(context, parent);
    if (request !== undefined) new AnswerFiles(context, request).remove();
    parents.close(key, "given-up");
  };
  void repeat({ delay: Math.min(CHECK_MS, timings.thanksMs), signal: stopping, onError }, async () => {
    for (const parent of parents.all()) await check(parent);
  });
}

/** A person or a simple client does not reply to thanks, and the parent must not wait until its deadline for that. */
async function stopWaitingAfterThanks(context: TurnContext, parent: Parent): Promise<void> {
  const { session, timings } = context;
  const isOverdue = ({ mayBeThanks, isAwaited, at }: Child): boolean =>
    mayBeThanks && isAwaited && Date.now() - at > timings.thanksMs;
  for (const child of parent.children.filter(isOverdue)) {
    const isIgnored = !isRequest(child) || (await session.requests.get(child.id).status()).state === "waiting";
    if (isIgnored) addNotice(context, parent, child, "waiting", NO_REPLY);
  }
}
