/** The client for a space's trust anchors. */
import { eachPage } from "../../core/async/each-page.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { ANCHOR_CLUSTER, AnchorsAnswer } from "../contract/anchor-commands.ts";
import { Anchor, type AnchorSpec } from "../contract/anchors.ts";
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";

/** The keys that may sign artifacts in a space. */
export type Anchors = {
  /** Reads an anchor's current state. */
  readonly get: (keyId: string) => Promise<Anchor | undefined>;
  /** Lists all anchors, including expired and revoked ones. */
  readonly list: () => Promise<Anchor[]>;
  /** Registers a key. For the operator only. */
  readonly add: (spec: AnchorSpec) => Promise<Anchor>;
  /** Permanently invalidates everything that a key has signed. For the operator only. */
  readonly revoke: (keyId: string) => Promise<Anchor>;
};

/**
 * Returns the API for trust anchors.
 * @example for (const { keyId, roles } of await anchorsOf(session).list()) console.log(keyId, roles);
 */
export function anchorsOf({ call }: { readonly call: Call }): Anchors {
  addBuiltinEndpoint(EndpointName.Provisioner, ANCHOR_CLUSTER);
  const request = async (command: string, args: object): Promise<unknown> =>
    (await call(EndpointName.Provisioner, command, args)).data;
  return {
    get: async (keyId) => AnchorsAnswer.parse(await request("anchors", { keyId })).anchors[0],
    list: async () => {
      const anchors: Anchor[] = [];
      for await (const page of eachPage(async (at) => AnchorsAnswer.parse(await request("anchors", at)))) {
        anchors.push(...page.anchors);
      }
      return anchors;
    },
    add: async (spec) => Anchor.parse(await request("anchor-add", spec)),
    revoke: async (keyId) => Anchor.parse(await request("anchor-revoke", { keyId })),
  };
}
