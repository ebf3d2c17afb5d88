/** The commands that limit what a space stores, and prune its finished work. */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, write } from "../../endpoints/contract/builtin.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { InboxSetting } from "../../identity/rows/inboxes.ts";
import { LifecycleRef } from "../../identity/rows/runs.ts";

/** The key of the row with the `WorkLimits`, in the records bucket. */
export const WORK_LIMITS_KEY = "limits.work";

const limit = z.int().min(1).max(1e10).nullable();

/** `null` means no limit. */
export const WorkLimits = z.object({
  /** How long finished work is kept. */
  retentionSeconds: limit,
  /** The most stored runs, and separately the most stored results, of one owner. */
  workPerOwner: limit,
  agentsPerOwner: limit,
});
export type WorkLimits = z.infer<typeof WorkLimits>;

export const NO_WORK_LIMITS: WorkLimits = { retentionSeconds: null, workPerOwner: null, agentsPerOwner: null };

/** Omitted limits are unchanged. */
export const WorkLimitsChange = z.strictObject(WorkLimits.partial().shape);
export type WorkLimitsChange = z.infer<typeof WorkLimitsChange>;

const runId = z.string().regex(ID_TOKEN);

/** A finished run, with the lifecycles that it acted as, and the names of its retired agents. */
export const PrunedRun = z.strictObject({
  runId,
  endedAt: z.number(),
  identities: z.array(LifecycleRef),
  agents: z.array(z.string()),
});
export type PrunedRun = z.infer<typeof PrunedRun>;

/** `agents` are the UIDs of the agents that the run spawned. */
export const PruneIdentitiesArgs = z.strictObject({ runId, agents: z.array(z.string().regex(LIFECYCLE_UID)) });
export type PruneIdentitiesArgs = z.infer<typeof PruneIdentitiesArgs>;

/** The names of those agents that are retired. */
export const PruneIdentitiesAnswer = z.object({ agents: z.array(z.string()) });
export type PruneIdentitiesAnswer = z.infer<typeof PruneIdentitiesAnswer>;

/** Without `replicas`, nothing changes. */
export const InboxReplicasArgs = z.strictObject(InboxSetting.partial().shape);
export type InboxReplicasArgs = z.infer<typeof InboxReplicasArgs>;

export const InboxReplicasAnswer = InboxSetting.extend({
  /** An inbox has two consumers. */
  consumers: z.object({ replicated: z.int(), changing: z.int(), single: z.int() }),
  /** The `single` consumers, by the name of their broker. */
  byBroker: z.record(z.string(), z.int()),
});
export type InboxReplicasAnswer = z.infer<typeof InboxReplicasAnswer>;

const nothing = z.strictObject({});

export const RETENTION_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.retention.v1",
  revision: 2,
  commands: [
    write("work-limits", WorkLimitsChange, WorkLimits, { callers: ["operator"], servedBy: "provisioner-desk" }),
    write("inbox-replicas", InboxReplicasArgs, InboxReplicasAnswer, {
      callers: ["operator"],
      servedBy: "provisioner-desk",
    }),
    write("run-data-prune", z.strictObject({ runs: z.array(PrunedRun) }), nothing, { callers: ["workflow"] }),
    write("reserve-release", nothing, nothing, { callers: ["workflow"] }),
  ],
});

export const IDENTITY_RETENTION_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Auth,
  urn: "ai.cotal.identity-retention.v1",
  revision: 1,
  commands: [write("run-identity-prune", PruneIdentitiesArgs, PruneIdentitiesAnswer, { callers: ["workflow"] })],
});
