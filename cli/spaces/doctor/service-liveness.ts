/** For `cotal status`: probes whether a service (a "plane" in §6.1) responds, using the operator's credential. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { identityConnectOptions } from "../../../shared/identity/client/identity.ts";
import { probeService } from "../../../shared/messaging/client/presence/liveness-probe.ts";
import { openIdentity } from "../../../shared/identity/client/user-identity.ts";
import type { ProbedService } from "../../../shared/core/contract/subjects.ts";
import type { LivenessGrade } from "../../../shared/messaging/contract/liveness.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";

export type LivenessTarget = { readonly state: string; readonly space: string; readonly server: string };

const TIMEOUT_MS = 1500;
const CONNECT_TIMEOUT_MS = 2000;

/** Returns `undefined` if there is no operator credential. Never throws: a failed probe is `unknown`. */
export async function serviceLiveness(
  { state, space, server }: LivenessTarget,
  service: ProbedService,
): Promise<LivenessGrade | undefined> {
  const file = trustPaths(state).operatorCreds(space);
  if (!existsSync(file)) return undefined;
  const reconnect = { kind: "bounded", attempts: 1 } as const;
  try {
    const identity = await openIdentity({ credentials: { kind: "static", file }, space }, randomBytes, { reconnect });
    const connection = await openConnection({
      ...brokersAt(server),
      reconnect,
      timeoutMs: CONNECT_TIMEOUT_MS,
      ...identityConnectOptions(identity),
    });
    try {
      const { nc } = connection;
      const denials = watchDenials(nc);
      const me = identity.principal;
      return await probeService({ nc, space, me, denials, random: randomBytes, timeoutMs: TIMEOUT_MS }, service);
    } finally {
      await connection.close();
    }
  } catch {
    return { responder: "unknown" };
  }
}
