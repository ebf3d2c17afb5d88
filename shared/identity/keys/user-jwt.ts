/** Reads the holder's identity and rights from a NATS user JWT. */
import { decode } from "@nats-io/jwt";
import { z } from "zod";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { ACCOUNT_NKEY } from "../../core/contract/grammar.ts";
import { type Principal, connId, parseDotForm } from "../../core/contract/principals.ts";
import { isChannelPattern } from "../../core/contract/channels.ts";
import { isCapability } from "../../endpoints/contract/wire/capabilities.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { verifiedClaims } from "../../core/keys/nats-jwt.ts";

/** Maximum size of a user JWT. It leaves room in the CONNECT line for the signature and options. */
export const MAX_JWT_BYTES = 60 * 1024;

/** A credential's claims, for display and addressing only. The broker enforces the permissions. */
export type CredentialView = {
  readonly principal: Principal;
  readonly uid: string;
  readonly inboxNonce: string;
  readonly connId: string;
  readonly space: string;
  readonly profile: string;
  readonly userKey: string;
  readonly role?: string;
  readonly name?: string;
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
  /** The capabilities that a static credential was minted with. */
  readonly capabilities: readonly string[];
  /** Unix seconds; `undefined` if it does not expire. */
  readonly expires?: number;
};

const Claims = z.looseObject({
  sub: z.string(),
  name: z.string(),
  exp: z.number().optional(),
  nats: z.looseObject({
    tags: z.array(z.string()).optional(),
    pub: z.looseObject({ allow: z.array(z.string()).optional() }).optional(),
    sub: z.looseObject({ allow: z.array(z.string()).optional() }).optional(),
  }),
});

function readClaims(jwt: string): z.infer<typeof Claims> {
  try {
    // The library's `decode` verifies signatures slowly, so it is only a fallback for JWTs that our verifier rejects.
    const verified = verifiedClaims(Buffer.from(jwt), MAX_JWT_BYTES, ACCOUNT_NKEY);
    return Claims.parse(verified.ok ? verified.claims : decode(jwt));
  } catch (cause) {
    throw invalidCredential("its JWT does not parse", cause);
  }
}

/** The subjects that a user JWT may publish to. */
export const publishSubjects = (jwt: string): readonly string[] => readClaims(jwt).nats.pub?.allow ?? [];

/** The subjects that a user JWT may subscribe to. */
export const subscribeSubjects = (jwt: string): readonly string[] => readClaims(jwt).nats.sub?.allow ?? [];

/** Parses a Cotal user JWT. Throws `unauthenticated` for any other JWT. */
export function readUserJwt(jwt: string): CredentialView {
  const claims = readClaims(jwt);
  const tags = claims.nats.tags ?? [];
  const tagValues = (name: string) =>
    tags.flatMap((tag) => (tag.startsWith(`${name}:`) ? [tag.slice(name.length + 1)] : []));
  const tag = (name: string) => tagValues(name)[0];
  const principal = parseDotForm(claims.name);
  const uid = tag("uid");
  const inboxNonce = tag("inbox");
  const space = tag("space");
  const profile = tag("profile");
  if (!principal || !uid || !inboxNonce || !space || !profile)
    throw invalidCredential("it does not identify a principal and a space");
  const role = tag("role");
  const name = tag("name");
  const subjects = spaceSubjects(space);
  return {
    principal,
    uid,
    inboxNonce,
    connId: connId(uid, inboxNonce),
    space,
    profile,
    userKey: claims.sub,
    ...(role === undefined ? {} : { role }),
    ...(name === undefined ? {} : { name: Buffer.from(name, "hex").toString() }),
    allowSubscribe:
      claims.nats.sub?.allow?.includes(subjects.chatAll) === true
        ? [">"]
        : channelsUnder(claims.nats.sub?.allow, subjects.chatRead(">")),
    allowPublish: channelsUnder(claims.nats.pub?.allow, subjects.chatGrant(principal, ">")),
    capabilities: tagValues("may").filter(isCapability),
    ...(claims.exp === undefined ? {} : { expires: claims.exp }),
  };
}

/** Returns the channel patterns of the permitted subjects under `wildcard`, a subject that ends in `>`. */
function channelsUnder(entries: readonly string[] | undefined, wildcard: string): string[] {
  const prefix = wildcard.slice(0, -1);
  return (entries ?? [])
    .filter((entry) => entry.startsWith(prefix))
    .map((entry) => entry.slice(prefix.length))
    .filter(isChannelPattern);
}

function invalidCredential(reason: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.Unauthenticated, `not a Cotal credential: ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "ask the operator of the space for a credential (cotal mint)",
    ...(cause === undefined ? {} : { cause }),
  });
}
