/** The client for capability handles. */
import { dotForm } from "../../core/contract/principals.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { DELEGATION_CLUSTER, IssueAnswer, ListAnswer, type ListedHandle, RedeemAnswer } from "../contract/commands.ts";
import {
  type HandleCommand,
  type HandleGrant,
  fullIdOf,
  leafOf,
  parseChain,
  presentsHandle,
} from "../contract/handles.ts";
import { newKey } from "../../core/keys/keys.ts";
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { delegatedLogin } from "./broker-address.ts";
import type { Session } from "../../sdk/session/types.ts";
import { type RedeemedHandle, connectWithHandle } from "./redeemed.ts";

/** What to lend, to whom, and for how long. */
export type LendOptions = {
  /** A name or `owner.actor`. */
  readonly to: string;
  /** A command without a target can be given by its name. */
  readonly grants: readonly (Omit<HandleGrant, "commands"> & {
    readonly commands?: readonly (string | HandleCommand)[];
  })[];
  /** Default: one hour, or less if the parent expires sooner. */
  readonly ttlMs?: number | undefined;
  /** Also ends the handle when its holder's epoch changes, as on `cotal actor rotate`. */
  readonly live?: boolean | undefined;
};

/**
 * Issues and uses capability handles, which lend rights to another actor for a limited time. A handle is text that only
 * its holder can use, so it is safe to send in a message.
 */
export type Handles = {
  /** Lends some of your own rights. */
  readonly issue: (options: LendOptions) => Promise<string>;
  /** Passes on all or part of a handle that you hold. */
  readonly attenuate: (handle: string, options: Pick<LendOptions, "to"> & Partial<LendOptions>) => Promise<string>;
  /** Opens a connection with the handle's rights. It closes with the session at the latest. */
  readonly redeem: (handle: string) => Promise<RedeemedHandle>;
  /** Revokes a handle and all derived from it. Resolves once their holders are disconnected. Safe to repeat. */
  readonly revoke: (handleOrId: string) => Promise<void>;
  /** Lists the handles that you issued or redeemed, and those that were derived from them and redeemed. */
  readonly list: () => Promise<ListedHandle[]>;
};

const DEADLINE_MS = 30_000;

async function request(call: Call, command: string, args: object): Promise<unknown> {
  addBuiltinEndpoint(EndpointName.Auth, DELEGATION_CLUSTER);
  return (await call(EndpointName.Auth, command, args, { deadlineMs: DEADLINE_MS })).data;
}

/**
 * Returns the API for capability handles. Needs a space with sign-in.
 * @example
 * const grants = [{ endpoint: "com.example.echo", commands: ["say"] }];
 * const lent = await handlesOf(bob).redeem(await handlesOf(alice).issue({ to: "bob", grants }));
 */
export function handlesOf(session: Omit<Session, "files" | "request" | "requests" | "onRequest">): Handles {
  const { call } = session;
  const lend = async ({ to, grants, ttlMs, live }: LendOptions, parent?: string): Promise<string> => {
    const args = {
      to: dotForm(await session.resolve(to)),
      grants: grants.map(({ commands = [], ...grant }) => ({
        ...grant,
        commands: commands.map((command) => (typeof command === "string" ? { name: command } : command)),
      })),
      ttlSeconds: ttlMs === undefined ? undefined : Math.ceil(ttlMs / 1000),
      live,
      parent,
    };
    return IssueAnswer.parse(await request(call, "handle-issue", args)).handle;
  };
  return {
    issue: (options) => lend(options),
    attenuate: async (handle, options) =>
      lend({ ...options, grants: options.grants ?? inspectHandle(handle).grants }, handle),
    redeem: async (handle) => {
      const { grants } = inspectHandle(handle);
      const key = newKey("user");
      const { sentinel } = RedeemAnswer.parse(await request(call, "handle-redeem", { handle, userKey: key.publicKey }));
      return connectWithHandle(session, delegatedLogin(session.me.uid, key, sentinel), grants);
    },
    revoke: (handleOrId) => revokeHandle(call, handleOrId),
    list: async () => ListAnswer.parse(await request(call, "handle-list", {})).handles,
  };
}

export async function revokeHandle(call: Call, handleOrId: string): Promise<void> {
  const { id, live } = presentsHandle(handleOrId) ? inspectHandle(handleOrId) : { id: handleOrId, live: false };
  await request(call, "handle-revoke", { id, live });
}

/**
 * Returns what a handle claims, without verifying it. `depth` counts it and its ancestors.
 * @example const { holder, expiresAt } = inspectHandle(handle);
 */
export function inspectHandle(handle: string): {
  id: string;
  space: string;
  holder: string;
  grants: HandleGrant[];
  expiresAt: Date;
  live: boolean;
  depth: number;
} {
  const chain = parseChain(handle);
  const leaf = leafOf(chain);
  const { space, holder, grants, exp, sturdy } = leaf;
  return {
    id: fullIdOf(leaf),
    space,
    holder: holder.id,
    grants,
    expiresAt: new Date(exp * 1000),
    live: !sturdy,
    depth: chain.length,
  };
}
