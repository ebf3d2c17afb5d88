/**
 * Rotates the operator key and the system account's signing key. A server reads the keys that it trusts only at
 * startup, so the broker is restarted after each of the two steps: `beginBrokerRotation` and `finishBrokerRotation`.
 *
 * Invariants
 * 1. Nothing is signed with the new operator key until every server trusts it.
 * 2. The old key stays trusted until every server has stored every account under the new one. Renaming the operator's
 *    key file commits the rotation, so the broker can restart after a crash at any point, and each step can be repeated.
 * 3. The system account keeps its ID, because a cluster stores its JetStream metadata under it. Its identity key loses
 *    the right to sign users instead (`strictOperatorJwt`).
 */
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { renameDurably } from "../../shared/core/durable-files.ts";
import { isDeepStrictEqual } from "node:util";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { systemJwt } from "./account-jwts.ts";
import { nextKeyFile } from "../../shared/identity/keys/auth-folder.ts";
import { readOrCreateKey, trustPaths } from "../../shared/identity/keys/folder.ts";
import type { SigningKey } from "../../shared/core/keys/keys.ts";
import { type BrokerTrust, ensureBrokerTrust, trustedKeys, upcomingKey } from "./broker-trust.ts";
import { renewSpaces } from "./renewal.ts";
import { type PushResult, pushSpace } from "./push/push-space.ts";
import { listSpaces } from "./sweep.ts";
import { flushAccounts } from "./push/flush-accounts.ts";
import { type ServerFacts, assertServers, pushAccount, withSystemConnection } from "./system-account.ts";

/** Each space can wait for its open pulls to expire. */
const CONCURRENT_SPACES = 16;

/** Generates the two new keys, and adds them to the operator and system JWTs. */
export async function beginBrokerRotation(state: string): Promise<object> {
  const { operatorKey, systemSigner } = trustPaths(state);
  await existingTrust(state);
  readOrCreateKey(nextKeyFile(systemSigner), "account");
  readOrCreateKey(nextKeyFile(operatorKey), "operator");
  await ensureBrokerTrust(state);
  return { kind: "broker-rotated", keys: 2 };
}

export async function finishBrokerRotation(state: string, server: string): Promise<object> {
  const { operatorKey, systemSigner } = trustPaths(state);
  const trust = await existingTrust(state);
  const [next] = upcomingKey(operatorKey, "operator");
  let pushed: PushResult = {};
  if (next !== undefined) {
    pushed = await pushEveryAccount(state, server, trust, next);
    // Servers keep the newer of two JWTs, in whole seconds, and the final system JWT must replace the one just sent.
    await sleep(1000);
    if (existsSync(nextKeyFile(systemSigner))) renameDurably(nextKeyFile(systemSigner), systemSigner);
    renameDurably(nextKeyFile(operatorKey), operatorKey);
    await ensureBrokerTrust(state);
  }
  await renewSpaces(state, nowSeconds());
  return { kind: "broker-rotation-finished", keys: next === undefined ? 0 : 2, ...pushed };
}

/** The next step of an incomplete rotation: restart the broker to load the trusted keys, or finish the rotation. */
export function pendingRotationStep(
  trust: BrokerTrust,
  servers: readonly ServerFacts[],
): "restart" | "finish" | undefined {
  const wanted = trustedKeys(trust.operatorJwt);
  const isCurrent = (keys: readonly string[]): boolean => isDeepStrictEqual(keys, wanted);
  if (!servers.every(({ operatorKeys }) => operatorKeys.some(isCurrent))) return "restart";
  // Two trusted keys mean that the old one has not been withdrawn yet.
  return wanted.length > 1 ? "finish" : undefined;
}

function existingTrust(state: string): Promise<BrokerTrust> {
  if (existsSync(trustPaths(state).operatorKey)) return ensureBrokerTrust(state);
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${state} does not hold a broker's operator key`,
    "use the state directory in which the spaces were created",
  );
}

function pushEveryAccount(state: string, server: string, trust: BrokerTrust, next: SigningKey): Promise<PushResult> {
  return withSystemConnection(server, trust, async (connection) => {
    const servers = await assertServers(connection);
    if (pendingRotationStep(trust, servers) === "restart") {
      throw notExecuted(
        ErrorCode.FailedPrecondition,
        "not every server trusts the new operator key yet",
        "restart the broker as docs/operate/rotate.md describes, then run this again",
      );
    }
    const paths = trustPaths(state);
    const spaces = listSpaces(state).filter((name) => existsSync(paths.spaceTrust(name)));
    const push = { stateDir: state, broker: { ...trust, operator: next }, server, system: connection };
    const results = await mapConcurrent(spaces, CONCURRENT_SPACES, (space) =>
      pushSpace({ ...push, space, confirmations: servers.length }),
    );
    const jwt = await systemJwt(next, trust.system, trust.systemSigner, ...upcomingKey(paths.systemSigner, "account"));
    await pushAccount(connection, trust.system.publicKey, jwt, servers.length);
    flushAccounts(state);
    return results.find(({ lateDeliveries }) => lateDeliveries !== undefined) ?? {};
  });
}
