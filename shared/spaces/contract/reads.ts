/**
 * Contract of the mediated reads, a second command cluster of the `delivery` endpoint. `shared/grants` defines who may
 * call each command.
 */
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { GoalAnswer, GoalArgs, GoalsAnswer, GoalsArgs } from "../../actions/contract/goal-shapes.ts";
import * as shape from "../../messaging/contract/reads-shapes.ts";
import { RecipientsAnswer, RecipientsArgs } from "../../messaging/contract/recipients-shapes.ts";
import { WatchAnswer, WatchArgs } from "../../endpoints/contract/records.ts";
import { ArtifactsArgs, ArtifactsAnswer, EndpointsArgs, EndpointsAnswer } from "../../endpoints/contract/registry.ts";

// An `ephemeral` command is plain request-reply: the request is not stored.
const read = { class: "ephemeral", effect: "read" } as const;

export const READS_CLUSTER = defineCluster({
  urn: "ai.cotal.reads.v1",
  revision: 3,
  commands: [
    { name: "channels", ...read, input: shape.ChannelsArgs, output: shape.ChannelsAnswer },
    { name: "roster", ...read, input: shape.RosterArgs, output: shape.RosterAnswer },
    { name: "frontier", ...read, input: shape.FrontierArgs, output: shape.FrontierAnswer },
    { name: "history", ...read, input: shape.HistoryArgs, output: shape.HistoryAnswer },
    { name: "dm-history", ...read, input: shape.DmHistoryArgs, output: shape.HistoryAnswer },
    { name: "own-dms", ...read, input: shape.DmHistoryArgs, output: shape.HistoryAnswer },
    { name: "artifacts", ...read, input: ArtifactsArgs, output: ArtifactsAnswer },
    { name: "endpoints", ...read, input: EndpointsArgs, output: EndpointsAnswer },
    { name: "records", ...read, input: shape.RecordsArgs, output: shape.RecordsAnswer },
    { name: "watch", ...read, input: WatchArgs, output: WatchAnswer },
    { name: "recipients", ...read, input: RecipientsArgs, output: RecipientsAnswer },
    { name: "goal", ...read, input: GoalArgs, output: GoalAnswer },
    { name: "goals", ...read, input: GoalsArgs, output: GoalsAnswer },
  ],
});
