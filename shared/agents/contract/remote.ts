/** The `manager` commands that concern remote managers. The space's own managers serve them. */
import { z } from "zod";
import { ManagerInfo, NoArgs, PeerAnswer, PeerArgs } from "./manager-shapes.ts";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { AuthorityTerms } from "../../identity/rows/authorities.ts";

/** `status` is absent if the manager did not answer. */
export const RemoteManager = AuthorityTerms.pick({
  instanceId: true,
  name: true,
  owner: true,
  family: true,
  expires: true,
}).extend({ status: ManagerInfo.optional() });
export type RemoteManager = z.infer<typeof RemoteManager>;
export const RemoteListAnswer = z.object({ managers: z.array(RemoteManager) });

/** `manager` is a name or an instance id. */
const RemoveArgs = z.strictObject({ manager: AuthorityTerms.shape.name });
/** `agents` names the manager's agents, which are retired with it. */
export const RemoveAnswer = z.object({ instanceId: z.string(), agents: z.array(z.string()) });
export type RemoveAnswer = z.infer<typeof RemoveAnswer>;

const write = { class: "ephemeral", effect: "write" } as const;

export const REMOTE_CLUSTER = defineCluster({
  urn: "ai.cotal.remote-managers.v1",
  revision: 1,
  commands: [
    // `epoch` is that of the calling remote manager.
    { name: "relay", ...write, input: PeerArgs.extend({ epoch: z.int().positive() }), output: PeerAnswer },
    { name: "remote-list", class: "ephemeral", effect: "read", input: NoArgs, output: RemoteListAnswer },
    { name: "remote-remove", ...write, input: RemoveArgs, output: RemoveAnswer },
  ],
});

/** `peer` lets another manager request an operation on this one's agents. A remote manager serves nothing else. */
export const PEER_CLUSTER = defineCluster({
  urn: "ai.cotal.manager-peer.v1",
  revision: 1,
  commands: [{ name: "peer", ...write, input: PeerArgs, output: PeerAnswer }],
});
