/** Checks that calls would work: the publications can be read, callers can be signed in, and a card is served. */
import { CARD_PATH } from "../../shared/a2a/contract/server.ts";
import { repeat } from "../../shared/core/async/retry.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { sendRequest } from "../../shared/core/http/client.ts";
import type { Health } from "../../shared/daemon/process/health.ts";
import { type SpaceScope, stopSignal } from "../../shared/daemon/scope.ts";
import { exchangeUrlAt } from "../../shared/identity/client/agent-exchange.ts";
import { EXCHANGE_READY_PATH } from "../../shared/identity/contract/exchange.ts";

const TIMEOUT_MS = 4000;
const INTERVAL_MS = pollInterval(10_000);
const RETRY_MS = pollInterval(1000);
/** Calls wait for a dependency that restarts, so a few failures in a row do not make the server unready. */
const MAX_FAILURES = 5;

/** Returns `undefined` if there is no reply. */
async function statusOf(url: string): Promise<number | undefined> {
  const request = { method: "GET", headers: {}, isDirect: true, signal: AbortSignal.timeout(TIMEOUT_MS) } as const;
  const response = await sendRequest(new URL(url), request).catch(() => undefined);
  response?.destroy();
  return response?.statusCode;
}

/** `where` is as in `agentExchange`. */
export async function assertExchangeIsReady(where: string): Promise<void> {
  if ((await statusOf(exchangeUrlAt(where) + EXCHANGE_READY_PATH)) === 200) return;
  throw notExecuted(
    ErrorCode.Unavailable,
    "the A2A server cannot sign callers in, because the token exchange does not answer",
    "check that the auth service is running, and COTAL_A2A_EXCHANGE",
  );
}

export async function assertCardIsServed(baseUrl: string, name: string): Promise<void> {
  const status = await statusOf(baseUrl + name + CARD_PATH);
  if (status === 200) return;
  if (status === 404)
    throw notExecuted(ErrorCode.NotFound, `the space publishes nothing as ${name}`, "see cotal agent published");
  throw notExecuted(ErrorCode.Unavailable, `the A2A server does not serve the card of ${name}`, "read its log");
}

/** Maintains the health check `calls:SPACE`, which fails until `check` has first passed. */
export function watchDependencies(scope: SpaceScope, health: Health, check: () => Promise<void>): void {
  const report = health.check(`calls:${scope.space}`);
  scope.onClose(report.remove);
  let failures = MAX_FAILURES;
  const onError = (thrown: unknown): void => {
    failures += 1;
    const { message, next = "run cotal doctor" } = toCotalError(thrown);
    if (failures > MAX_FAILURES) report.fail(message, next);
  };
  const delay = (): number => (failures === 0 ? INTERVAL_MS : RETRY_MS);
  void repeat({ delay, signal: stopSignal(scope), onError }, async () => {
    await check();
    failures = 0;
    report.ok();
  });
}
