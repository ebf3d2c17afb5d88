/** Waits for the services to start serving a newly added space. */
import { setTimeout as sleep } from "node:timers/promises";
import { CotalError, ErrorCode } from "../../shared/protocol/base/errors.ts";
import { type CommandClient, operatorCredentials, withClient } from "./operator.ts";
import { checkLocalExchange } from "../auth/sign-in.ts";
import type { Target } from "./target.ts";

/** Services normally pick up a new space within ten seconds. This allows for a busy machine. */
const READY_TIMEOUT_MS = 60_000;

/** Returns the space's settings once it is ready for use. */
export async function waitForSpace(target: Target): ReturnType<CommandClient["reads"]["space"]> {
  const reply = await retry(
    () => withClient(target, operatorCredentials(target), ({ reads }) => reads.space()),
    (thrown) => thrown instanceof CotalError && thrown.code === ErrorCode.Unavailable,
  );
  // A space with sign-in is not usable until its token exchange responds too.
  if (reply.settings.auth === "user")
    await retry(
      () => checkLocalExchange(target),
      () => true,
    );
  return reply;
}

async function retry<T>(attempt: () => Promise<T>, isRetryable: (thrown: unknown) => boolean): Promise<T> {
  const deadline = performance.now() + READY_TIMEOUT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (thrown) {
      if (!isRetryable(thrown) || performance.now() > deadline) throw thrown;
      await sleep(200);
    }
  }
}
