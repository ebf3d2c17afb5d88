/**
 * Sends a space's accounts to the broker, without disturbing its clients more than the change requires.
 *
 * Invariants
 * 1. An account is sent unless every server confirms that it has the same claims.
 * 2. The front account goes first if the stored store account can serve it. Otherwise withdrawing a signing key would
 *    invalidate the front account's imports until it has its new activation tokens.
 * 3. The store account is sent while its deliveries are watched (`lost-deliveries.ts`). If that is not possible, it is
 *    sent anyway, and the result says why.
 */
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { sys } from "../../../shared/core/contract/broker-subjects.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { newInbox, receiveReplies } from "../../../shared/core/broker/connection/inbox.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import type { BrokerTrust } from "../broker-trust.ts";
import { type SignedAccount, signSpaceAccounts } from "../space-accounts.ts";
import { ensureSpaceTrust } from "../space-trust.ts";
import { connectedInboxes, pushAccount } from "../system-account.ts";
import { flushAccounts } from "./flush-accounts.ts";
import { hasSameClaims, servesImports } from "./claims.ts";
import { type WatchTarget, watchDeliveries } from "./lost-deliveries.ts";

export type SpacePush = {
  readonly stateDir: string;
  readonly space: string;
  /** Its operator key signs the accounts. */
  readonly broker: BrokerTrust;
  readonly server: string;
  /** A connection in the system account. */
  readonly system: Connection;
  /** How many servers must confirm that they have stored an account. The default is 1. */
  readonly confirmations?: number;
};

export type PushResult = {
  /** Why some messages may be delivered only after the ack wait. */
  readonly lateDeliveries?: string;
};

const LOOKUP_MS = 2000;

export async function pushSpace(options: SpacePush): Promise<PushResult> {
  const { stateDir, space, broker, server, system, confirmations = 1 } = options;
  const { store, front, auth } = await signSpaceAccounts(stateDir, space, broker, nowSeconds());
  const trust = ensureSpaceTrust(stateDir, space);
  const { servers, gap } = await listBrokerServers(createGather(system));
  const lookUp = async (signed: SignedAccount) => {
    const copies = await storedCopies(system, signed.account, servers.length);
    const isConfirmed = gap === undefined && copies.length === servers.length;
    const isUnknown = isConfirmed && copies.every((copy) => copy === "");
    const isCurrent = isConfirmed && copies.every((copy) => hasSameClaims(copy, signed.jwt));
    const push = async (count = confirmations): Promise<void> => {
      if (isCurrent) return;
      await pushAccount(system, signed.account, signed.jwt, count);
      flushAccounts(stateDir);
    };
    return { copies, isUnknown, isCurrent, push };
  };
  const [storeUpdate, frontUpdate, authUpdate] = await Promise.all([lookUp(store), lookUp(front), lookUp(auth)]);
  const pushOthers = async (): Promise<void> => {
    await frontUpdate.push();
    await authUpdate.push();
  };
  // An account that no server knows has no pulls.
  if (storeUpdate.isCurrent || storeUpdate.isUnknown) {
    await storeUpdate.push();
    await pushOthers();
    return {};
  }

  // The front account's update can disconnect clients, which then return with the same inboxes.
  const earlierInboxes = await connectedInboxes(system, front.account).catch(() => []);
  const signer = trust.keys.storeSigner.publicKey;
  const isFrontFirst = storeUpdate.copies.some((copy) => servesImports(copy, store.jwt, signer));
  if (isFrontFirst) await pushOthers();
  return whileWatching({ server, trust, system, earlierInboxes }, async () => {
    // A pull is dead if it began before its own server applied the change.
    await storeUpdate.push(gap === undefined ? servers.length : confirmations);
    if (!isFrontFirst) await pushOthers();
  });
}

async function whileWatching(target: WatchTarget, push: () => Promise<void>): Promise<PushResult> {
  let result: PushResult = {};
  const noteFailure = (thrown: unknown): undefined => {
    result = { lateDeliveries: toCotalError(thrown).message };
  };
  const watch = await watchDeliveries(target).catch(noteFailure);
  try {
    await push();
    await watch?.recover().catch(noteFailure);
  } finally {
    await watch?.close();
  }
  return result;
}

/** The account's JWT from each server that answers. It is empty if the server has none. */
async function storedCopies({ nc }: Connection, account: string, servers: number): Promise<string[]> {
  const replies: string[] = [];
  const request = { subject: sys.claimsLookup(account), body: "", reply: newInbox(nc), timeoutMs: LOOKUP_MS };
  await receiveReplies(nc, request, (reply) => replies.push(reply.string()) >= servers);
  return replies;
}
