/** Continues the stored parents after a restart, and finds those that no reply would ever end. */
import { repeat } from "../../../../shared/core/async/retry.ts";
import { isCode } from "../../../../shared/core/broker/errors.ts";
import { ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { callRequestCommand } from "../../../../shared/requests/client/link.ts";
import { isOpenState } from "../../../../shared/requests/contract/requests.ts";
import { AnswerFiles } from "../answers/answer-files.ts";
import { addNotice, followChild } from "./child-replies.ts";
import { isRequest } from "./parents.ts";
import type { Child, Parent, Request } from "../store.ts";
import type { TurnContext } from "../turns/turn.ts";

const CHECK_MS = 30_000;
const NO_REPLY = "It has not replied to your last message. To wait longer, call cotal_request with replyTo as the id.";

/** Runs until the runner stops. */
export function watchParents(context: TurnContext): void {
  const { parents, stopping, transcript, timings } = context;
  for (const parent of parents.all())
    for (const child of parent.children) if (child.isAwaited) void followChild(context, parent, child);

  // The manager sends an open workflow turn again. It cannot say which were cancelled while no runner was there.
  const resubmittedBy = performance.now() + timings.startMs;
  const onError = (thrown: unknown): void =>
    transcript.add("runner", `Cannot check the work that waits for peers: ${toCotalError(thrown).message}`);
  const check = async (parent: Parent): Promise<void> => {
    const { key, request } = parent;
    const isAbandoned =
      request === undefined
        ? context.workflows.get(key) === undefined && performance.now() > resubmittedBy
        : !isInProgress(context, parent) && !(await isStillMine(context, request));
    if (!isAbandoned) return stopWaitingAfterThanks(context, parent);
    if (request !== undefined) new AnswerFiles(context, request).remove();
    parents.close(key, "given-up");
  };
  void repeat({ delay: Math.min(CHECK_MS, timings.thanksMs), signal: stopping, onError }, async () => {
    for (const parent of parents.all()) await check(parent);
  });
}

/** A turn finds out by itself whether its request has ended. */
const isInProgress = ({ queue, parents }: TurnContext, { key, hasWaited }: Parent): boolean =>
  queue.all().some((input) => input.key === key) || (hasWaited === true && parents.repliesTo(key).length > 0);

/** After a crash in its first turn, a role request can go to another holder. */
async function isStillMine({ session }: TurnContext, { id, from }: Request): Promise<boolean> {
  try {
    const { state, agent } = await callRequestCommand(session.call, {
      op: "check",
      sender: from,
      messageId: id,
      idleMs: 0,
    });
    return isOpenState(state) && (agent ?? session.me.id) === session.me.id;
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return false;
    throw thrown;
  }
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
