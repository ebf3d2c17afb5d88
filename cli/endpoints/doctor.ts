/**
 * For `cotal doctor`: finds endpoints with a connection that takes calls and does not answer them.
 *
 * The broker gives each call to a random connection, and the registry does not show a dead one. So this calls
 * `describe`, which runs no handler, often enough to reach every connection.
 */
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode, isUnreachable } from "../../shared/core/contract/errors.ts";
import { isLive } from "../../shared/endpoints/client/registry.ts";
import { DESCRIBE, EndpointName, isCoreEndpoint } from "../../shared/endpoints/contract/wire/grammar.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";

export const LOST_CALLS_CHECK = "lost calls";

/** With one round for each connection, the chance of missing a dead one is below 1 in 2,900. */
const CALLS_PER_ROUND = 8;
const MAX_ROUNDS = 32;
const DEADLINE_MS = 5000;
const CONCURRENT_ENDPOINTS = 4;

type Client = Pick<CommandClient, "call" | "endpoints">;

/** Returns `undefined` if the delivery service is down, which other checks report. */
export async function lostCallFindings(client: Client): Promise<Finding[] | undefined> {
  const instanceCounts = new Map<string, number>();
  try {
    for (const { endpoint } of (await client.endpoints.endpoints()).filter(isLive))
      instanceCounts.set(endpoint, (instanceCounts.get(endpoint) ?? 0) + 1);
  } catch (thrown) {
    if (!isUnreachable(thrown)) throw thrown;
    // A dead connection of the delivery service may have taken that request.
    const findings = await probe(client, EndpointName.Delivery, 1);
    return findings.length > 0 ? findings : undefined;
  }
  const findings = await mapConcurrent([...instanceCounts], CONCURRENT_ENDPOINTS, ([endpoint, instances]) =>
    probe(client, endpoint, instances),
  );
  return findings.flat();
}

async function probe(client: Client, endpoint: string, instances: number): Promise<Finding[]> {
  const rounds = Math.min(instances + 1, MAX_ROUNDS);
  for (let round = 1; round <= rounds; round += 1) {
    const results = await Promise.all(Array.from({ length: CALLS_PER_ROUND }, () => isCallLost(client, endpoint)));
    const lost = results.filter(Boolean).length;
    if (lost === 0) continue;
    const sent = round * CALLS_PER_ROUND;
    // A daemon that answers nothing is reported by its own check.
    if (lost === sent && isCoreEndpoint(endpoint)) return [];
    const message = `${endpoint} did not answer ${lost} of ${sent} test calls: a dead connection or a blocked process is taking its calls`;
    const next = "check its processes, and any proxy between them and the broker; then check again";
    return [{ check: LOST_CALLS_CHECK, level: "error", message, next }];
  }
  return [];
}

/** Any other error is an answer, or means that nothing took the call. */
const isCallLost = ({ call }: Client, endpoint: string): Promise<boolean> =>
  call(endpoint, DESCRIBE, undefined, { deadlineMs: DEADLINE_MS }).then(
    () => false,
    (thrown: unknown) => isCode(thrown, ErrorCode.DeadlineExceeded),
  );
