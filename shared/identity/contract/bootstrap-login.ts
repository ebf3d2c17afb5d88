/** How an environment's manager logs in to the broker in order to register (§13.6). */
import { HOLDER_SECRET } from "../../core/contract/grammar.ts";
import { type Caller, principal } from "../../core/contract/principals.ts";

export const BOOTSTRAP_PROFILE = "environment-bootstrap";
/** The nonce of its inbox. The client may not choose it, because the registered manager's inbox has the same UID. */
export const BOOTSTRAP_INBOX = "environmentbootstrap00";

export const bootstrapCaller = (owner: string, instanceId: string): Caller => ({
  principal: principal(owner, `manager_bootstrap_${instanceId}`),
  uid: instanceId,
});

type Secrets = { readonly bootstrapSecret: string; readonly secret: string };

export const bootstrapToken = ({ bootstrapSecret, secret }: Secrets): string => `${bootstrapSecret}:${secret}`;

export function parseBootstrapToken(token: string): Secrets | undefined {
  const [bootstrapSecret = "", secret = "", extra] = token.split(":", 3);
  const isValid = HOLDER_SECRET.test(bootstrapSecret) && HOLDER_SECRET.test(secret) && extra === undefined;
  return isValid ? { bootstrapSecret, secret } : undefined;
}
