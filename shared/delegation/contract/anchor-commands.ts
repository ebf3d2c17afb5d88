/** Contract of the provisioner commands that manage trust anchors. */
import { z } from "zod";
import { defineBuiltinCluster, read, write } from "../../endpoints/contract/builtin.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { Anchor, AnchorSpec, KeyId } from "./anchors.ts";

const cursor = z.int().nonnegative().optional();

export const AnchorsAnswer = z.object({ anchors: z.array(Anchor), cursor });

export const ANCHOR_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.anchors.v1",
  revision: 1,
  commands: [
    read("anchors", z.strictObject({ keyId: KeyId.optional(), cursor }), AnchorsAnswer, {
      callers: ["agent", "operator"],
    }),
    write("anchor-add", AnchorSpec, Anchor, { callers: ["operator"] }),
    write("anchor-revoke", z.strictObject({ keyId: KeyId }), Anchor, { callers: ["operator"] }),
  ],
});
