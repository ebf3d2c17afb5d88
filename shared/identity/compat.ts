/** Recognises the credentials that earlier releases issued. */
import { subscribeSubjects } from "./keys/user-jwt.ts";
import type { EndpointCredentialRow } from "./rows/endpoints.ts";
import type { InstanceLoginRow } from "./rows/logins.ts";

/**
 * False for a credential of 0.4.0 or earlier, which permits only the inbox of its lifecycle.
 * Tested in test/identity/unit/identity.test.ts.
 */
export const permitsKeyInbox = (jwt: string, keyInbox: string): boolean =>
  subscribeSubjects(jwt).includes(`${keyInbox}.>`);

/**
 * True if the login row does not describe the credential. Version 0.1.0 issues `direct` JWTs and does not update the row.
 * Tested in test/identity/ledger/unit/registration-login.test.ts.
 */
export const mayBeFromEarlierRelease = (credential: EndpointCredentialRow, login: InstanceLoginRow): boolean =>
  credential.credentialId !== login.userKey || credential.exp > login.expires;
