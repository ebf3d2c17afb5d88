/**
 * Serves the sessions of viewers who attach to this manager's agents. The manager signs a single-use session grant
 * (`grants.ts`) and redeems it at the auth service for two sentinels: JWTs that tell the callout which credential to
 * check. With its sentinel and its own nkey, each side (viewer and manager) opens a connection for that session alone.
 */
import {
  type SessionConnect,
  endBeforeExpiry,
  endOnAbort,
  joinSession,
} from "../../../shared/delegation/client/session-stream.ts";
import { type SessionGrant, ViewerFrame } from "../../../shared/delegation/contract/sessions.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import type { HostApi } from "../host-api.ts";
import type { Agent } from "../host/agent.ts";
import type { HostedAgents } from "../host/agents.ts";
import { needed, readyRunner } from "../host/operations.ts";
import type { SessionGrants } from "./grants.ts";
import { type Relay, runRelay } from "./relay.ts";

/** Returns the `attach` operation, and `closed`, which waits for its sessions to end, as they do at shutdown. */
export function attachOperation(
  connect: SessionConnect,
  agents: HostedAgents,
  sessionGrants: SessionGrants,
): Pick<HostApi, "attach"> & { readonly closed: () => Promise<unknown> } {
  const streams = new Set<Relay["stream"]>();
  const attach: HostApi["attach"] = async ({ agentId, holder: viewer, userKey }) => {
    const agent = needed(agents, agentId);
    const runner = await readyRunner(agent);
    const [sessionGrant, key] = [await sessionGrants.sign(viewer), newKey("user")];
    try {
      const {
        holder: viewerSentinel,
        serving: managerSentinel,
        servingUid: managerUid,
      } = await sessionGrants.redeem({ grant: sessionGrant, holderKey: userKey, servingKey: key.publicKey });
      const stream: Relay["stream"] = await joinSession(connect, sessionGrant, {
        side: "serving",
        uid: managerUid,
        key,
        sentinel: managerSentinel,
        incoming: ViewerFrame,
      });
      streams.add(stream);
      void serve(agent, sessionGrant, { stream, runner }).then(() => {
        streams.delete(stream);
        return sessionGrants.close(sessionGrant);
      });
      return { agent: agent.info(), grant: sessionGrant, sentinel: viewerSentinel };
    } catch (thrown) {
      void sessionGrants.close(sessionGrant);
      throw thrown;
    }
  };
  return { attach, closed: () => Promise.all([...streams].map(({ closed }) => closed)) };
}

async function serve(
  agent: Agent,
  sessionGrant: SessionGrant,
  { stream, runner }: Pick<Relay, "stream" | "runner">,
): Promise<void> {
  const { closing, log, telemetry } = agent.context;
  const fields = { agent: agent.record.name, by: sessionGrant.holder.id, sessionId: sessionGrant.sessionId };
  log.info("A viewer attached", fields);
  endBeforeExpiry(stream, sessionGrant);
  endOnAbort(stream, closing, "manager-restart");
  const onRunnerGone = (): void =>
    stream.end(agent.record.end === undefined || agent.record.end.by === "manager" ? "process-exit" : "target-despawn");
  void runRelay({ stream, runner, from: sessionGrant.holder.id, onDropped: telemetry.outputDropped, onRunnerGone });
  agent.viewers += 1;
  const reason = await stream.closed;
  agent.viewers -= 1;
  telemetry.detached(reason);
  log.info("A viewer detached", { ...fields, reason });
}
