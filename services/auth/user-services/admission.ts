/**
 * Admits an unattended service, which presents an access token (§13.1).
 *
 * Invariants
 * 1. The token only names a registration. The ledger decides, as for any instance, and again just before the response.
 * 2. The connection ends when the token expires.
 */
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { CONN_ID } from "../../../shared/core/contract/grammar.ts";
import { readLogin } from "../../../shared/identity/server/instances/login.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import type { InstanceLoginRow } from "../../../shared/identity/rows/logins.ts";
import type { Witness } from "../../../shared/user-services/rows.ts";
import type { Verdict } from "../edge/admission.ts";
import type { CalloutRequest } from "../edge/callout-messages.ts";
import { denials } from "../edge/denials.ts";
import { loginOfInstance } from "../edge/instance-admission.ts";
import { type KeyAdmissionOptions, admitLogin } from "../edge/key-admission.ts";
import { looksLikeAccessToken, verifyServiceToken } from "./tokens.ts";

/** Throws `expired` if the instance has registered again since. */
export async function requireLoginOf(ledger: LedgerStore, witness: Witness): Promise<InstanceLoginRow> {
  const login = (await readLogin(ledger, witness.instanceId))?.value;
  if (login?.userKey === witness.credentialId && login.epoch === witness.processEpoch) return login;
  throw new CotalError(ErrorCode.Expired, "this is not the instance's current registration");
}

/** Returns `undefined` for any other kind of token. */
export function admitService(request: CalloutRequest, options: KeyAdmissionOptions): Promise<Verdict> | undefined {
  const token = request.options.auth_token;
  return looksLikeAccessToken(token) ? admit(request, options, token) : undefined;
}

async function admit(request: CalloutRequest, options: KeyAdmissionOptions, token: string): Promise<Verdict> {
  const { limits, bearer, now } = options;
  const verified = verifyServiceToken("access", token, { ...bearer, nowSeconds: Math.floor(now() / 1000) });
  const exceeded =
    verified.witness === undefined ? limits.chargeHost(request.client.host) : limits.chargePrincipal(verified.witness);
  if (exceeded !== undefined) return { kind: "deny", denial: denials.limited(exceeded) };
  if (verified.fault !== undefined) return { kind: "deny", denial: denials.bearer(verified.fault) };
  const { witness, exp } = verified;
  const { name = "" } = request.options;
  const [uid, inboxNonce = ""] = name.split("_");
  if (!CONN_ID.test(name) || uid !== witness.instanceId) return { kind: "deny", denial: denials.connectionName };
  return admitLogin(request, options, async () => {
    const stored = await requireLoginOf(options.ledger, witness);
    const login = await loginOfInstance(options, { ...stored, inboxNonce }, { isUnattended: true });
    return { ...login, expires: Math.min(exp, login.expires) };
  });
}
