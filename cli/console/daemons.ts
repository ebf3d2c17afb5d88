/** Asks each of the space's daemons whether it is there. It is cheap enough to repeat, unlike the checks of `cotal doctor`. */
import { A2A_CLUSTER } from "../../shared/a2a/contract/server.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode, isUnreachable, toCotalError } from "../../shared/core/contract/errors.ts";
import { deploysDaemon } from "../../shared/core/keys/deployment.ts";
import { isNoRespondersError } from "../../shared/endpoints/client/call-errors.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { isLive, readEndpoints } from "../../shared/endpoints/client/registry.ts";
import { DESCRIBE } from "../../shared/endpoints/contract/wire/names.ts";
import { DAEMON_NAMES, type DaemonName, OPTIONAL_DAEMONS, daemonsFor } from "../../shared/identity/keys/daemons.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import type { Target } from "../core/connection/target.ts";
import { isLaunched, silentError } from "../spaces/doctor/silent-daemons.ts";
import type { OperatorResult } from "./operator-messages.ts";

type Probed = OperatorResult<"daemons">["daemons"][number];

const PROBE_MS = 2000;
/** One lost probe may only mean that one of several instances is restarting. */
const PROBES = { retryIf: isUnreachable, attempts: 2, delay: 250 };

export async function probeDaemons(target: Target, call: Call): Promise<Probed[]> {
  const stack = isLaunched(target) ? runningStack(target.state) : undefined;
  const used = stack?.daemons ?? (await deployedDaemons(target, call));
  const unused = [...(stack?.standby ?? []), ...(stack?.onDemand ?? [])];
  const names = DAEMON_NAMES.filter((name) => used.includes(name) || unused.includes(name));
  return Promise.all(
    names.map(async (name): Promise<Probed> => {
      if (unused.includes(name)) return { name, state: "unused" };
      if (await answers(call, name)) return { name, state: "up" };
      const { message, next } = silentError(target, name);
      return { name, state: "down", problem: `${message}; ${next}` };
    }),
  );
}

/** While the delivery service is down, which is reported, an optional daemon that was started by hand is left out. */
async function deployedDaemons({ auth = "user", state }: Target, call: Call): Promise<DaemonName[]> {
  const registered = await readEndpoints(call, PROBE_MS).catch(() => []);
  return daemonsFor(auth).filter(
    (name) =>
      !OPTIONAL_DAEMONS.includes(name) ||
      deploysDaemon(name, state) ||
      registered.some((instance) => instance.endpoint === name && isLive(instance)),
  );
}

async function answers(call: Call, daemon: DaemonName): Promise<boolean> {
  const options = { deadlineMs: PROBE_MS };
  // The A2A server is not registered, and so has no description.
  const probe = (): Promise<unknown> =>
    daemon === "a2a"
      ? callBuiltin(call, A2A_CLUSTER, "status", {}, options)
      : call(daemon, DESCRIBE, undefined, options);
  try {
    await retry(PROBES, probe);
    return true;
  } catch (thrown) {
    if (isNoRespondersError(toCotalError(thrown)) || isCode(thrown, ErrorCode.DeadlineExceeded)) return false;
    throw thrown;
  }
}
