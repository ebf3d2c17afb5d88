/** Contract of the provisioner commands that manage trust anchors. */
import { z } from "zod";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { Anchor, AnchorSpec, KeyId } from "./anchors.ts";

const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;
const cursor = z.int().nonnegative().optional();

export const AnchorsAnswer = z.object({ anchors: z.array(Anchor), cursor });

export const ANCHOR_CLUSTER = defineCluster({
  urn: "ai.cotal.anchors.v1",
  revision: 1,
  commands: [
    { name: "anchors", ...read, input: z.strictObject({ keyId: KeyId.optional(), cursor }), output: AnchorsAnswer },
    { name: "anchor-add", ...write, input: AnchorSpec, output: Anchor },
    { name: "anchor-revoke", ...write, input: z.strictObject({ keyId: KeyId }), output: Anchor },
  ],
});
