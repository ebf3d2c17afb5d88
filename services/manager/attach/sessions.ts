/**
 * Serves the sessions of viewers who attach to this manager's agents. The manager signs a single-use session grant
 * (`grants.ts`) and redeems it at the auth service for two sentinels: JWTs that tell the callout which credential to
 * check. With its sentinel and its own nkey, each side (viewer and manager) opens a connection for that session alone.
 */
import type { ConnectOptions, Connection } from "../../../shared/core/broker/connection/connect.ts";
import { delegatedLogin } from "../../../shared/delegation/client/broker-address.ts";
import { FrameStream } from "../../../shared/delegation/client/frame-stream.ts";
import { type SessionGrant, ViewerFrame } from "../../../shared/delegation/contract/sessions.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import type { HostApi } from "../host-api.ts";
import type { Agent } from "../host/agent.ts";
import type { HostedAgents } from "../host/agents.ts";
import { needed, readyRunner } from "../host/operations.ts";
import type { SessionGrants } from "./grants.ts";
import { type Relay, runRelay } from "./relay.ts";

/** A session ends this long before its credentials do, so that the viewer can be told why. */
const EXPIRY_MARGIN_MS = 10_000;

type Connect = (login: Omit<ConnectOptions, "servers">) => Promise<Connection>;

/** Returns the `attach` operation, and `closed`, which waits for its sessions to end, as they do at shutdown. */
export function attachOperation(
  connect: Connect,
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
      const connection = await connect({
        ...delegatedLogin(managerUid, key, managerSentinel),
        reconnect: { kind: "single", attempts: 3, denials: 3 },
      });
      const { subjects, window } = sessionGrant;
      const stream: Relay["stream"] = new FrameStream({
        connection,
        window,
        sendOn: subjects.out,
        receiveOn: subjects.in,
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
  const expiry = setTimeout(() => stream.end("expired"), sessionGrant.exp * 1000 - Date.now() - EXPIRY_MARGIN_MS);
  if (closing.aborted) stream.end("manager-restart");
  closing.addEventListener("abort", () => stream.end("manager-restart"), { signal: stream.signal });
  const onRunnerGone = (): void =>
    stream.end(agent.record.end === undefined || agent.record.end.by === "manager" ? "process-exit" : "target-despawn");
  void runRelay({ stream, runner, from: sessionGrant.holder.id, onDropped: telemetry.outputDropped, onRunnerGone });
  const reason = await stream.closed;
  clearTimeout(expiry);
  telemetry.detached(reason);
  log.info("A viewer detached", { ...fields, reason });
}
