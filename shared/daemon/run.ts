/** The entry point of a service: a daemon that serves one or more spaces. See docs/development/adding-a-daemon.md. */
import { ownUsers } from "../profiles/self-minted-credential.ts";
import type { Config } from "./process/config.ts";
import { type Context, runDaemon } from "./process/lifecycle.ts";
import { spacesFolder, spacesWithKeys } from "../identity/keys/daemon-folder.ts";
import type { DaemonName } from "../identity/keys/daemons.ts";
import type { DaemonValues } from "./config.ts";
import { createOpenQueue } from "./open-queue.ts";
import { addRegistrationCheck } from "./registration-check.ts";
import { type ScopeOptions, type SpaceScope, openScope } from "./scope.ts";
import { EVERY_SPACE, superviseSpaces } from "./spaces.ts";
import { violationTelemetry } from "./violations.ts";
import { addedSpaces } from "../identity/keys/added-spaces.ts";
import { isClosed } from "../identity/keys/closed-spaces.ts";
import type { Metrics } from "./process/metrics.ts";
import { ErrorCode } from "../core/contract/errors.ts";
import type { Fields } from "./process/log.ts";
import { limitedWarning } from "./process/rate-limited-log.ts";

/** The other errors are answers to what the caller has asked, such as `not-found`. */
const OWN_FAULTS: ReadonlySet<string> = new Set([
  ErrorCode.Internal,
  ErrorCode.Unavailable,
  ErrorCode.DeadlineExceeded,
]);

/** `summary` is logged once the space is being served. */
export type OpenedSpace = { readonly summary: Fields };

/**
 * Runs the process until it is stopped. `setUp` runs once, to register metrics and validate settings. The function that
 * it returns opens one space, and is called again with backoff whenever that space fails.
 */
export async function runSpaceDaemon<Values extends DaemonValues>(
  name: DaemonName,
  config: Config<Values>,
  setUp: (context: Context<Values>) => (scope: SpaceScope) => Promise<OpenedSpace>,
): Promise<void> {
  const start = (context: Context<Values>) => {
    const { spaces, mode, servers, keys, concurrency, perCaller, requestRate, floodResponse, pingMs } = context.values;
    const limits = { concurrency, perCaller, requestRate, floodResponse };
    const common = { daemon: name, servers, keysPattern: keys, pingMs, ...limits, users: ownUsers() };
    const count = countServed(context.metrics);
    const violations = violationTelemetry(context.metrics);
    const open = setUp(context);
    const inTurn = createOpenQueue();
    const discover = () => (spaces.includes(EVERY_SPACE) ? spacesWithKeys(keys) : addedSpaces(name, keys));
    const { stopIntake } = superviseSpaces({
      context,
      spaces,
      ...(mode === "open" ? {} : { discover, folder: spacesFolder(keys) }),
      isClosed: (space) => isClosed(name, keys, space),
      // Alerts must not fire for the last values of a space that is no longer served.
      onClosed: context.metrics.removeGaugesOf,
      open: async (hooks) => {
        const log = context.log.child({ space: hooks.space });
        const warnOfFailure = limitedWarning(log, "A command has failed");
        const onServed: ScopeOptions["onServed"] = (event) => {
          count(hooks.space, event);
          if (OWN_FAULTS.has(event.result)) warnOfFailure(event);
          else log.debug("Served a request", event);
        };
        const onViolation = violations(hooks.space, log);
        const { registered: onRegistered, remove } = addRegistrationCheck(context.health, hooks.space);
        const opened = await openScope({ ...common, ...hooks, log, onServed, onViolation, onRegistered }, (scope) => {
          scope.onClose(remove);
          return inTurn(scope.signal, () => open(scope));
        });
        log.info("Serving the space", opened.summary);
        return opened;
      },
    });
    return Promise.resolve({ stopIntake, drain: () => undefined });
  };
  await runDaemon({ name, config, start });
}

type Served = { readonly command: string; readonly result: string; readonly milliseconds: number };

/** The request count and duration metrics that every daemon exports. */
function countServed(metrics: Metrics): (space: string, served: Served) => void {
  const requests = metrics.counter({
    name: `${metrics.prefix}requests_total`,
    help: "Requests answered, by command and result.",
    labels: ["space", "command", "result"],
  });
  const seconds = metrics.histogram({
    name: `${metrics.prefix}request_duration_seconds`,
    help: "Time from receiving a request to sending its reply.",
    labels: ["space", "command"],
  });
  return (space, { command, result, milliseconds }) => {
    requests.inc({ space, command, result });
    seconds.observe({ space, command }, milliseconds / 1000);
  };
}
