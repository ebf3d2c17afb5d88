/**
 * Authenticates signed requests, and checks what their sender may currently do. Services, principals and applications
 * appear as the numbers under which their names are registered.
 *
 * Invariants
 * 1. Every decision uses reads that began after it was requested. Concurrent checks of one caller share those reads.
 * 2. Until a signature is verified, an unknown principal and a wrong key get the same refusal.
 * 3. A request needs both the service's policy and the actor's capability for the application.
 */
import { type KeyObject, createPublicKey, verify } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { promisify } from "node:util";
import { LRUCache } from "lru-cache";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { servingKey } from "../../../shared/serving/rows/keys.ts";
import type { Configuration, Policy, Send } from "../../../shared/serving/rows/records.ts";
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import { type ActiveActor, type ReadActor, mayUse } from "../actors.ts";
import type { ServingStore } from "../store.ts";

const MAX_CACHED = 1024;

const verifyInThreadPool = promisify(verify);

/** What a request says about its service and sender. `epoch` counts the sender's credentials for this service. */
type Claim = Pick<Send, "ingress" | "service" | "principal" | "epoch">;
type Authority = { readonly policy: Policy; readonly actor: ActiveActor | undefined };
/** Further checks may share the read until it starts, which sets `isSent` (invariant 1). */
type SharedRead = { isSent: boolean; readonly result: Promise<Authority | undefined> };

/** An authenticated caller, and its permissions when they were last read. */
export type Caller = {
  readonly configuration: Configuration;
  readonly service: number;
  readonly principal: number;
  readonly policy: Policy;
  readonly actor: ActiveActor;
};

export class Access {
  readonly #store: ServingStore;
  readonly #readActor: ReadActor;
  readonly #keys = new LRUCache<string, KeyObject>({ max: MAX_CACHED, memoMethod: importKey });
  /**
   * The key last seen for each principal that has had a policy. It lets the signature check and the read of the actor
   * run in parallel with the read of the policy.
   */
  readonly #lastKeys = new LRUCache<number, string>({ max: MAX_CACHED });
  readonly #latest = new LRUCache<string, SharedRead>({ max: MAX_CACHED });

  constructor(store: ServingStore, readActor: ReadActor) {
    this.#store = store;
    this.#readActor = readActor;
  }

  async authenticate(
    { ingress, service, principal, epoch }: Claim,
    signed: Buffer,
    signature: Buffer,
  ): Promise<Caller> {
    const configuration = await this.#store.configuration(service);
    if (configuration === undefined) throw refuse("unknown_service");
    if (configuration.ingress !== ingress) throw refuse("foreign_audience");
    const isSignedBy = async (key: string | undefined): Promise<boolean> =>
      key !== undefined && verifyInThreadPool(null, signed, this.#keys.memo(key), signature);
    const lastKey = this.#lastKeys.get(principal);
    const [authority, matchesLastKey] = await Promise.all([this.#current(service, principal), isSignedBy(lastKey)]);
    const currentKey = authority?.policy.credential.publicKey;
    if (!(currentKey === lastKey ? matchesLastKey : await isSignedBy(currentKey))) {
      throw refuse((await isSignedBy(authority?.policy.previousKey)) ? "stale_epoch" : "bad_signature");
    }
    return toCaller(configuration, principal, epoch, authority);
  }

  /** Reads the caller's permissions again. Throws if its credential is no longer valid. */
  async refresh({ configuration, service, principal, policy }: Caller): Promise<Caller> {
    return toCaller(configuration, principal, policy.epoch, await this.#current(service, principal));
  }

  /** Throws unless the caller has the permission for this application, by default that of the current binding. */
  async require(
    { service, policy, actor }: Caller,
    permission: "command" | "read",
    application?: number,
  ): Promise<void> {
    if (!policy[permission]) throw refuse("policy_denied");
    const target = application ?? (await this.#store.binding(service))?.application;
    if (target === undefined || !mayUse(actor, await this.#store.nameOf("application", target)))
      throw refuse("grant_denied");
  }

  #current(service: number, principal: number): Promise<Authority | undefined> {
    const id = `${service} ${principal}`;
    const latest = this.#latest.get(id);
    if (latest?.isSent === false) return latest.result;
    // Wait for the read in progress, so that the checks which arrive meanwhile share the next one.
    const read = async (): Promise<Authority | undefined> => {
      await latest?.result.catch(() => undefined);
      await nextTurn();
      next.isSent = true;
      return this.#read(service, principal);
    };
    const next: SharedRead = { isSent: false, result: read() };
    this.#latest.set(id, next);
    return next.result;
  }

  async #read(service: number, principal: number): Promise<Authority | undefined> {
    const reading = this.#store.read(service, servingKey.policy(principal));
    // A principal that has not been seen may be invented, so look up its name only once it is known to have a policy.
    if (!this.#lastKeys.has(principal) && (await reading) === undefined) return undefined;
    const [policy, actor] = await Promise.all([
      reading,
      this.#store.nameOf("principal", principal).then(toPrincipal).then(this.#readActor),
    ]);
    if (policy === undefined) return undefined;
    this.#lastKeys.set(principal, policy.value.credential.publicKey);
    return { policy: policy.value, actor };
  }
}

function toCaller(
  configuration: Configuration,
  principal: number,
  epoch: number,
  authority: Authority | undefined,
): Caller {
  if (authority?.policy.epoch !== epoch) throw refuse("stale_epoch");
  const { policy, actor } = authority;
  if (actor?.lifecycleUid !== policy.credential.lifecycleUid) throw refuse("revoked");
  if (actor.processEpoch !== policy.credential.processEpoch) throw refuse("revoked");
  return { configuration, service: configuration.service, principal, policy, actor };
}

function toPrincipal(name: string): Principal {
  const principal = parseDotForm(name);
  if (principal === undefined) throw refuse("invalid_evidence");
  return principal;
}

function importKey(hex: string): KeyObject {
  const x = Buffer.from(hex, "hex").toString("base64url");
  return createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x } });
}
