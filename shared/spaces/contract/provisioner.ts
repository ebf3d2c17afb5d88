/** Contract of the `provisioner` endpoint. `shared/grants` defines who may call each command. */
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { DaemonEnterAnswer, DaemonEnterArgs } from "../../identity/contract/shapes.ts";
import { DaemonCredentialAnswer, DaemonCredentialArgs } from "../../identity/contract/managed-identities.ts";
import { SpaceAnswer } from "../../core/contract/space-settings.ts";
import * as view from "../../endpoints/contract/caller-view.ts";
import * as shape from "./provisioner-shapes.ts";

// An `ephemeral` command is plain request-reply: the request is not stored.
const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;

export const PROVISIONER_CLUSTER = defineCluster({
  urn: "ai.cotal.provisioner.v2",
  revision: 1,
  commands: [
    { name: "space", ...read, input: shape.NoArgs, output: SpaceAnswer },
    { name: "mint", ...write, input: shape.MintArgs, output: shape.MintAnswer },
    { name: "deprovision", ...write, input: shape.DeprovisionArgs, output: shape.DeprovisionAnswer },
    { name: "deprovision-complete", ...write, input: shape.DeprovisionCompleteArgs, output: shape.Done },
    { name: "channel-set", ...write, input: shape.ChannelSetArgs, output: shape.ChannelSetAnswer },
    { name: "channel-purge", ...write, input: shape.ChannelPurgeArgs, output: shape.PurgeAnswer },
    { name: "history-purge", ...write, input: shape.NoArgs, output: shape.PurgeAnswer },
    { name: "limits-show", ...read, input: shape.NoArgs, output: shape.LimitsAnswer },
    { name: "limits-set", ...write, input: shape.LimitsSetArgs, output: shape.LimitsAnswer },
    { name: "limits-preview", ...read, input: shape.LimitsSetArgs, output: shape.LimitsPreviewAnswer },
    { name: "groups-set", ...write, input: shape.GroupsSetArgs, output: shape.GroupsSetAnswer },
    { name: "check", ...read, input: shape.NoArgs, output: shape.CheckAnswer },
    // Lets an endpoint look up a caller's capabilities.
    { name: "caller-view", ...read, input: view.CallerViewArgs, output: view.CallerViewAnswer },
    // Records a starting daemon's credentials in the ledger.
    { name: "daemon-enter", ...write, input: DaemonEnterArgs, output: DaemonEnterAnswer },
    { name: "daemon-credential", ...write, input: DaemonCredentialArgs, output: DaemonCredentialAnswer },
    { name: "register", ...write, input: shape.RegisterArgs, output: shape.RegisterAnswer },
    { name: "endpoint-assign", ...write, input: shape.EndpointAssignArgs, output: shape.EndpointAssignAnswer },
  ],
});
