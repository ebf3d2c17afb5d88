/**
 * A row is one NATS permission of a profile: an operation on a subject in an account. `why` documents the reason.
 *
 * Credentials, the manual's profile reference and the permission tests are all generated from these rows.
 */
import type { Caller } from "./principals.ts";
import { inboxGrant, inboxOf } from "./broker-subjects.ts";

/** The holder of a credential and its reply inbox. */
export type HolderScope = {
  readonly space: string;
  readonly holder: Caller;
  /** Nonce of the reply inbox `_INBOX_<uid>_<nonce>`. */
  readonly inboxNonce: string;
  /** The id of a further inbox, as §10 names it: the public key of a static credential, or a client's plain nonce. */
  readonly plainInbox?: string | undefined;
};

/** The broker account that a row applies to. */
export const Account = { Front: "front", Store: "store", Auth: "auth", System: "system" } as const;
export type Account = (typeof Account)[keyof typeof Account];

export type Row = { readonly isExtra?: true; readonly isRecent?: true } & (
  | {
      readonly account: Account;
      readonly op: "pub";
      readonly subject: string;
      readonly why: string;
    }
  | {
      readonly account: Account;
      readonly op: "sub";
      readonly subject: string;
      /** Restricts the grant to this queue group. A plain subscription is denied. */
      readonly queue?: string;
      readonly why: string;
    }
);

/**
 * Marks a row that does not count towards a grant's size limit. A credential that would be too large with such rows is
 * minted without them, so that every stored grant stays valid.
 */
export const extra = (row: Row): Row => ({ ...row, isExtra: true });

/** An extra row that is left out first, so that it never displaces another extra row. */
export const recent = (row: Row): Row => ({ ...row, isExtra: true, isRecent: true });

export const pub = (account: Account, subject: string, why: string): Row => ({ account, op: "pub", subject, why });

export const sub = (account: Account, subject: string, why: string): Row => ({ account, op: "sub", subject, why });

export const queueSub = (account: Account, subject: string, queue: string, why: string): Row => ({
  account,
  op: "sub",
  subject,
  queue,
  why,
});

export function inbox(account: Account, scope: HolderScope): Row {
  return sub(account, inboxGrant(scope.holder.uid, scope.inboxNonce), "§9 own reply inbox");
}

export function plainInboxRows({ plainInbox }: HolderScope): Row[] {
  return plainInbox === undefined ? [] : [sub(Account.Front, `${inboxOf(plainInbox)}.>`, "§10 standard reply inbox")];
}
