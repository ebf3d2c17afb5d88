/**
 * Capability handles: signed grants by which one actor lends rights to another (§13.6). A handle travels as a JSON
 * array, its chain: first the root, then each narrower handle that was derived from the one before. A single handle
 * object is a chain of one.
 */
import { z } from "zod";
import {
  COMMAND_TOKEN,
  DIGEST,
  LIFECYCLE_UID,
  OWNER_TOKEN,
  PRINCIPAL_TOKEN,
  SPACE_TOKEN,
} from "../../core/contract/grammar.ts";
import { isObject, parseJson } from "../../core/contract/json.ts";
import { principal, type Caller } from "../../core/contract/principals.ts";
import { isCoreEndpoint, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import type { HandleSource } from "../../identity/rows/sources.ts";
import { KeyId, Signature, UnixSeconds } from "./anchors.ts";
import { artifactRefused } from "./refusals.ts";

export const MAX_CHAIN_LENGTH = 8;
export const MAX_CHAIN_BYTES = 64 * 1024;
export const MAX_LIVE_SECONDS = 86_400;
export const DEFAULT_MAX_STURDY_DAYS = 30;

const uid = z.string().regex(LIFECYCLE_UID);
const name = z.string().regex(COMMAND_TOKEN);
const targetOwner = z.string().regex(OWNER_TOKEN);

export const HandleHolder = z.strictObject({
  id: z.string().regex(/^[A-Za-z0-9_]{1,64}\.[A-Za-z0-9_]{1,64}$/),
  lifecycleUid: uid,
});
export type HandleHolder = z.infer<typeof HandleHolder>;

/**
 * A command with no target, with a target owner and a target mode (`authz`, by default `owner`), or with one lifecycle
 * as its target. A partial target is invalid, because ignoring part of it would grant more than was signed.
 */
export const HandleCommand = z.union([
  z.strictObject({ name }),
  z.strictObject({ name, targetOwner, authz: z.enum(["owner", "child", "ledger"]).optional() }),
  z.strictObject({ name, targetOwner, targetActor: z.string().regex(PRINCIPAL_TOKEN), targetLifecycleUid: uid }),
]);
export type HandleCommand = z.infer<typeof HandleCommand>;

const Read = z
  .string()
  .regex(
    /^(?:record(?:\.[A-Za-z0-9_-]{1,64}){0,2}|event(?:\.[A-Za-z0-9_-]{1,64})?)$/,
    "expected record[.KIND[.ID]] or event[.NAME]",
  );

/** What a handle lends on one endpoint: commands to call, and records or events to watch (`reads`). */
export const HandleGrant = z
  .strictObject({
    endpoint: z
      .string()
      .refine((text) => isEndpointName(text) && !isCoreEndpoint(text), "expected a custom endpoint's name"),
    instanceId: uid.optional(),
    commands: z.array(HandleCommand).max(32),
    reads: z.array(Read).max(32).optional(),
  })
  .refine(({ commands, reads = [] }) => commands.length + reads.length > 0, "needs a command or a read")
  .refine(
    ({ instanceId, reads = [] }) => instanceId === undefined || reads.length === 0,
    "reads cannot be limited to one instance",
  );
/** What a handle allows at one endpoint. */
export type HandleGrant = z.infer<typeof HandleGrant>;

export const Handle = z
  .strictObject({
    v: z.literal(1),
    id: KeyId,
    space: z.string().regex(SPACE_TOKEN),
    issuer: z.strictObject({ keyId: KeyId }),
    holder: HandleHolder,
    grants: z.array(HandleGrant).min(1).max(8),
    iat: UnixSeconds,
    nbf: UnixSeconds.optional(),
    exp: UnixSeconds,
    parentDigest: z.string().regex(DIGEST).optional(),
    /** A sturdy handle survives a change of its holder's epoch. Any other is live: it is valid only at `epoch`. */
    sturdy: z.boolean(),
    epoch: z.int().nonnegative().optional(),
    sig: Signature,
  })
  .refine(({ sturdy, epoch }) => sturdy === (epoch === undefined), "must be either sturdy or bound to an epoch");
export type Handle = z.infer<typeof Handle>;

const Chain = z.tuple([Handle], Handle);
export type Chain = z.infer<typeof Chain>;

/** `handle.<keyId>.<id>.spec` in the records bucket. */
export const HandleRow = z.object({ chain: Chain });

/** Other signed objects, such as a proof of payment, have no `grants`. */
const isSingleHandle = (json: unknown): boolean =>
  isObject(json) && ["grants", "holder", "sig"].every((field) => field in json);

export function parseChain(text: string): Chain {
  if (text.length > MAX_CHAIN_BYTES)
    throw artifactRefused("malformed", `a handle may have at most ${MAX_CHAIN_BYTES} bytes`);
  const parsed = parseJson(text);
  const json = isSingleHandle(parsed) ? [parsed] : parsed;
  if (!Array.isArray(json)) throw artifactRefused("malformed", "this is not a handle: expected a JSON array");
  if (json.length > MAX_CHAIN_LENGTH)
    throw artifactRefused("too-deep", `a chain may have at most ${MAX_CHAIN_LENGTH} handles`);
  const { data, error } = Chain.safeParse(json);
  if (data !== undefined) return data;
  throw artifactRefused(
    "malformed",
    `the handle is invalid at ${error.issues[0]?.path.join(".")}: ${error.issues[0]?.message}`,
  );
}

/** Whether a request's `auth` field holds a chain, valid or not. */
export function presentsHandle(auth: string | undefined): auth is string {
  const json = auth === undefined ? undefined : parseJson(auth);
  return Array.isArray(json) ? json.some((link) => isObject(link) && "grants" in link) : isSingleHandle(json);
}

export const leafOf = (chain: Chain): Handle => chain.at(-1) ?? chain[0];
export const sourceOf = ({ issuer, id }: Handle): HandleSource => ({ issuerKeyId: issuer.keyId, id });

/** The id that users see. */
export const fullIdOf = ({ issuer, id }: Handle): string => `${issuer.keyId}.${id}`;

export function callerOf({ id, lifecycleUid }: HandleHolder): Caller {
  const [owner = "", actor = ""] = id.split(".");
  return { principal: principal(owner, actor), uid: lifecycleUid };
}
