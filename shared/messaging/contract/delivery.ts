/** Contract of the `delivery` endpoint. `shared/grants` defines who may call each command. */
import { z } from "zod";
import { AnycastStatus } from "./anycast.ts";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import * as shape from "./delivery-shapes.ts";
import * as statusShape from "./delivery-status-shapes.ts";

// An `ephemeral` command is plain request-reply: the request is not stored.
const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;

export const DELIVERY_CLUSTER = defineCluster({
  urn: "ai.cotal.delivery.v1",
  revision: 5,
  commands: [
    { name: "evict-principals", ...write, input: shape.PrincipalsArgs, output: shape.PrincipalsAnswer },
    { name: "durable-join", ...write, input: shape.DurableJoinArgs, output: shape.Membership },
    { name: "durable-leave", ...write, input: shape.DurableLeaveArgs, output: shape.DurableLeaveAnswer },
    { name: "durable-list", ...read, input: shape.DurableListArgs, output: shape.DurableListAnswer },
    // Reads a member's copies in pages. It is a write because it also acknowledges earlier copies.
    { name: "durable-page", ...write, input: shape.DurablePageArgs, output: shape.DurablePageAnswer },
    { name: "principal-liveness", ...read, input: shape.PrincipalsArgs, output: shape.PrincipalsAnswer },
    { name: "anycast-status", ...read, input: shape.AnycastArgs, output: AnycastStatus },
    { name: "anycast-cancel", ...write, input: shape.AnycastArgs, output: AnycastStatus },
    // Confirms that the service records takes, and returns the epoch (creation time) of the role request stream.
    { name: "anycast-takes", ...read, input: shape.AnycastTakesArgs, output: shape.AnycastTakesAnswer },
    // Whether the copies that a narrowed read list no longer allows have been removed.
    { name: "acl-swept", ...read, input: shape.AclSweptArgs, output: shape.AclSweptAnswer },
    { name: "pending", ...read, input: statusShape.PendingArgs, output: statusShape.PendingAnswer },
    { name: "groups-show", ...read, input: shape.GroupsShowArgs, output: shape.GroupsShowAnswer },
    // The delivery status of the caller's inbox, or of a message that the caller sent.
    { name: "proof", ...read, input: statusShape.DeliveryStatusArgs, output: statusShape.DeliveryStatusAnswer },
    { name: "members", ...read, input: shape.MembersArgs, output: z.union([shape.MembersAnswer, shape.ReachedAnswer]) },
    { name: "reload-creds", ...write, input: shape.ReloadCredsArgs, output: shape.ReloadCredsAnswer },
  ],
});
