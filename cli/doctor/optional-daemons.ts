/** Runs a check that needs a daemon which a space may do without. */
import { runningPlane } from "../../launcher/plane-record.ts";
import { isCode } from "../../shared/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../shared/protocol/base/errors.ts";
import { DAEMONS } from "../../shared/trust/daemons.ts";
import type { CommandClient } from "../connection/operator.ts";
import type { Target } from "../connection/target.ts";
import { waitForLocalDaemon } from "../connection/wait-for-space.ts";

export type OptionalDaemon = "manager" | "workflow" | "serving";

/**
 * Returns undefined if the space does not use the daemon, and throws if it does but gets no answer. Only a request
 * shows whether a daemon is up: the registry still lists one that was killed, and not yet one that has just started.
 */
export async function withDaemon<T>(
  target: Target,
  client: Pick<CommandClient, "endpoints">,
  daemon: OptionalDaemon,
  check: () => Promise<T>,
): Promise<T | undefined> {
  await waitForLocalDaemon(target, daemon);
  try {
    return await check();
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.Unavailable) && !isCode(thrown, ErrorCode.DeadlineExceeded)) throw thrown;
    const plane = runningPlane(target.state);
    const isLocal = plane?.server === target.server;
    const isUsed = isLocal ? plane.daemons?.includes(daemon) : (await client.endpoints.endpoints(daemon)).length > 0;
    if (isUsed !== true) return undefined;
    const next = isLocal
      ? `read ${target.state}/logs/${daemon}.log`
      : `start it, for example with docker compose up -d ${daemon}, and read its log`;
    throw notExecuted(ErrorCode.Unavailable, `the ${DAEMONS[daemon].title} does not answer`, next);
  }
}
