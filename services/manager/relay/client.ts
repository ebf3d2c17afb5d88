/**
 * A remote manager's access to shared state, identities, approvals and attach sessions. The space's own manager gets
 * these from the store and other daemons; a remote manager asks that manager for them with `relay` requests.
 */
import { retryTransient } from "../../../shared/endpoints/client/transient.ts";
import { Checkpoint } from "../../../shared/checkpoints/contract/shapes.ts";
import type { NameRow } from "../../../shared/agents/rows.ts";
import type { SessionGrants } from "../attach/grants.ts";
import type { HostServices } from "../host/context.ts";
import type { SharedRow } from "../shared-state.ts";
import type { Relay } from "./api.ts";

export function relayedServices(relay: Relay, closing: AbortSignal): HostServices {
  return {
    state: relayedState(relay),
    unread: (args) => relay("unread", args),
    identities: {
      enrol: (args) => relay("enrol", args),
      resume: (agent) => relay("resume", agent),
      takeOver: (agent) => relay("takeOver", agent),
      retire: (agent) => relay("retire", agent),
    },
    // An outage must not deny an agent's request for approval, so these calls are retried until the outage ends.
    checkpoints: relayedApprovals((operation, args) => retryTransient(() => relay(operation, args), closing)),
    despawnChildren: async ({ name, secretDigest }) => {
      await relay("despawnChildren", { actor: name, secretDigest });
    },
  };
}

function relayedState(relay: Relay): HostServices["state"] {
  return {
    name: (_owner, name) => relayedName(relay, name),
    launch: (goal) => ({
      read: async () => (await relay("readLaunch", goal)) ?? undefined,
      update: async (change) => {
        const current = (await relay("readLaunch", goal)) ?? undefined;
        const next = change(current);
        return next === undefined ? current : ((await relay("advanceLaunch", { goal, next })) ?? undefined);
      },
    }),
    hasResult: (goal) => relay("hasResult", goal),
    hasRunEnded: (runId) => relay("hasRunEnded", runId),
    runState: (runId) => relay("runState", runId),
    personas: () => ({ read: async () => (await relay("personas", null)) ?? undefined }),
  };
}

function relayedName(relay: Relay, name: string): SharedRow<NameRow> {
  const read = async (): Promise<NameRow | undefined> => (await relay("readName", name)) ?? undefined;
  return {
    read,
    update: async (change) => {
      for (;;) {
        const current = await read();
        const next = change(current);
        if (next === undefined) return current;
        if (await relay("writeName", { name, expected: current ?? null, next })) return next;
      }
    },
  };
}

function relayedApprovals(relay: Relay): HostServices["checkpoints"] {
  return {
    create: ({ token, deadline, approval }) => relay("requestApproval", { token, deadline, ...approval }),
    get: async (token) => (await relay("readApproval", { token, wait: false })) ?? undefined,
    wait: async (token, signal) => {
      for (;;) {
        signal?.throwIfAborted();
        const approval = Checkpoint.parse(await relay("readApproval", { token, wait: true }));
        if (approval.state !== "waiting") return approval;
      }
    },
    cancel: (token) => relay("cancelApproval", token),
  };
}

export function relayedSessions(relay: Relay): SessionGrants {
  return {
    sign: (holder) => relay("signSession", holder),
    redeem: (args) => relay("openSession", args),
    close: async (grant) => {
      await relay("closeSession", grant).catch(() => undefined);
    },
  };
}
