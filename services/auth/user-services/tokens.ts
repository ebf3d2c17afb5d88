/**
 * The two tokens of an unattended service (§13.1). An access token logs in at the broker for at most a minute, and a
 * renewal proof gets new tokens for at most a day. Both carry a registration's witness, and grant nothing by themselves.
 *
 * Invariants
 * 1. Their headers differ from each other and from that of a bearer token, so no route accepts one for another.
 * 2. Even a correctly signed token is valid for no longer than its kind allows, and expires without tolerance.
 */
import { z } from "zod";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { jsonObject } from "../../../shared/core/keys/nats-jwt.ts";
import {
  BearerFault,
  type BearerScope,
  type BearerSigner,
  CLOCK_TOLERANCE_SECONDS,
  MAX_BEARER_BYTES,
  signToken,
  verifyToken,
} from "../../../shared/identity/keys/bearer.ts";
import { SERVICE_FAMILY, Witness } from "../../../shared/user-services/rows.ts";

export type TokenKind = "access" | "renewal";
/** Unix seconds. */
type Times = { readonly iat: number; readonly exp: number };

const common = ({ issuer, audience }: Issuer, { owner }: Witness, { iat, exp }: Times) => ({
  iss: issuer,
  aud: audience,
  sub: owner,
  iat,
  nbf: iat,
  exp,
  ver: 1,
});

type Issuer = Pick<BearerScope, "issuer" | "audience">;

/** `claims` returns the complete payload. Verifying a token builds it again from the witness, and compares the two. */
const KINDS = {
  access: {
    type: undefined,
    maxSeconds: 60,
    witness: z
      .object({ act: z.object({ service: z.object({ witness: Witness }) }) })
      .transform(({ act }) => act.service),
    claims: (witness: Witness) => {
      const { owner, actor, lifecycleUid, credentialId } = witness;
      const service = { duty: "serve", witness };
      return { scope: [], act: { owner, actor, scope: [], lifecycleUid, credentialId, view: SERVICE_FAMILY, service } };
    },
  },
  renewal: {
    type: "cotal-service-renewal+jwt",
    maxSeconds: 86_400,
    witness: z.object({ witness: Witness }),
    claims: (witness: Witness) => ({ kind: "service-renewal", witness, witnessDigest: canonicalDigest(witness) }),
  },
} as const;

export const maxSecondsOf = (kind: TokenKind): number => KINDS[kind].maxSeconds;

const claimsOf = (kind: TokenKind, issuer: Issuer, witness: Witness, times: Times): object => ({
  ...common(issuer, witness, times),
  ...KINDS[kind].claims(witness),
});

export function signServiceToken(
  kind: TokenKind,
  witness: Witness,
  times: Times,
  issuer: Issuer & { readonly signer: BearerSigner },
): string {
  return signToken(claimsOf(kind, issuer, witness, times), issuer.signer, KINDS[kind].type);
}

/** Only an access token's header has no `typ`. This verifies nothing. */
export function looksLikeAccessToken(token: string | undefined): token is string {
  if (token === undefined || token.length > MAX_BEARER_BYTES) return false;
  const header = jsonObject(token.split(".", 1)[0] ?? "");
  return header !== undefined && !("typ" in header);
}

const StatedTimes = z.object({ iat: z.int().nonnegative(), exp: z.int().nonnegative() });

/** A token that is authentic but not valid now still has its witness. */
export type VerifiedToken =
  | { readonly fault?: undefined; readonly witness: Witness; readonly exp: number }
  | { readonly fault: BearerFault; readonly witness?: Witness };

export function verifyServiceToken(kind: TokenKind, token: string, scope: BearerScope): VerifiedToken {
  const { type, maxSeconds, witness: schema } = KINDS[kind];
  const verified = verifyToken(token, scope, type);
  if (!verified.ok) return { fault: verified.fault };
  const witness = schema.safeParse(verified.payload).data?.witness;
  const times = StatedTimes.safeParse(verified.payload).data;
  if (witness === undefined || times === undefined) return { fault: BearerFault.Claimless };
  if (canonicalDigest(verified.payload) !== canonicalDigest(claimsOf(kind, scope, witness, times)))
    return { fault: BearerFault.Claimless };
  const { iat, exp } = times;
  if (exp - iat > maxSeconds) return { fault: BearerFault.TooLong, witness };
  if (iat > scope.nowSeconds + CLOCK_TOLERANCE_SECONDS) return { fault: BearerFault.NotYetValid, witness };
  return exp <= scope.nowSeconds ? { fault: BearerFault.Expired, witness } : { witness, exp };
}
