/**
 * Gets and renews the tokens of an unattended service (§13.1).
 *
 * Invariants
 * 1. A request id, a witness and a renewal proof are each stored before they are sent, so a restart repeats its requests.
 * 2. The ids of `activate` and `renew` are derived from the witness, so that a registration needs only three.
 * 3. The owner's ID token is requested only when there is no valid renewal proof.
 */
import { randomBytes } from "node:crypto";
import { pollInterval } from "../../../core/async/timings.ts";
import { pause } from "../../../core/async/wait.ts";
import { isCode } from "../../../core/broker/errors.ts";
import { canonicalDigest, digestHex } from "../../../core/contract/canonical.ts";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../../core/contract/errors.ts";
import { generateNonce } from "../../../core/contract/principals.ts";
import type { Contract } from "../../../endpoints/contract/schema/contract.ts";
import type { ExchangeAt } from "../../../identity/client/exchange.ts";
import type { UserCredentials } from "../../../identity/client/identity.ts";
import { fetchIdToken } from "../../../identity/client/user-identity.ts";
import type { DenialReason, Proof, ServiceCredential } from "../../../user-services/contract/http.ts";
import type { Witness } from "../../../user-services/rows.ts";
import type { ServiceOptions } from "../user-service.ts";
import { askAuthority, isDeniedFor, readAuthorityInfo } from "./authority-client.ts";
import { type ServiceState, readState, writeState } from "./state-file.ts";

export type RegistrationOptions = ServiceOptions & {
  readonly stateFile: string;
  readonly credentials: UserCredentials;
  readonly endpoint: string;
  readonly contract: Contract;
  readonly signal: AbortSignal | undefined;
  /** Repeats a step after a temporary failure. With `isWaiting`, it does so without a time limit. */
  readonly retrying: <T>(run: () => Promise<T>, isWaiting?: boolean) => Promise<T>;
  readonly onFault: (error: CotalError) => void;
};

/** `lifeMs` is how long the access token lasts, by the auth service's clock. */
export type Tokens = ServiceCredential & { readonly lifeMs: number };

const POLL_MS = pollInterval(2000);
/** The stored registration can never get tokens again. */
const REGISTRATION_ENDED: readonly DenialReason[] = ["approval-revoked", "stale-witness", "permission-denied"];
/** The stored request id can never register. */
const REQUEST_ENDED: readonly DenialReason[] = ["approval-revoked", "proposal-refused", "proposal-expired", "conflict"];

export class Registration {
  readonly #options: RegistrationOptions;
  #state: ServiceState;

  private constructor(options: RegistrationOptions, state: ServiceState) {
    this.#options = options;
    this.#state = state;
  }

  /** Continues from the state file if that is still valid. Otherwise proposes the service, and waits for its approval. */
  static async open(options: RegistrationOptions): Promise<{ registration: Registration; tokens: Tokens }> {
    const { stateFile, credentials, endpoint, name = "default", contract, retrying } = options;
    const service = { space: credentials.space, endpoint, name };
    const stored = readState(stateFile, service);
    // A service that has been registered waits for its space. Only a first start gives up, as its address may be wrong.
    const isRegistered = stored?.witness !== undefined;
    const { accountPublicKey } = await retrying(() => readAuthorityInfo(exchangeOf(credentials)), isRegistered);
    const clusterDigests = [...contract.clusterDigests];
    const requestId = options.requestId ?? generateNonce(randomBytes);
    const fresh: ServiceState = { v: 1, ...service, accountPublicKey, clusterDigests, requestId };
    const isUsable =
      stored?.accountPublicKey === accountPublicKey &&
      stored.clusterDigests.join() === clusterDigests.join() &&
      (stored.witness !== undefined || stored.requestId === (options.requestId ?? stored.requestId));
    const registration = new Registration(options, isUsable ? stored : fresh);
    return { registration, tokens: await registration.#start(fresh) };
  }

  async #start(fresh: ServiceState): Promise<Tokens> {
    const { retrying } = this.#options;
    let ended: unknown;
    if (this.#state.witness !== undefined) {
      try {
        return await retrying(() => this.renew(), true);
      } catch (thrown) {
        if (!isDeniedFor(thrown, REGISTRATION_ENDED)) throw thrown;
        [ended, this.#state] = [thrown, fresh];
      }
    }
    // Without a sign-in, this fails before it replaces a file that an earlier version of the program can still use.
    const why = ended === undefined ? "it is not registered with this contract" : toCotalError(ended).message;
    await retrying(() => this.#ownerProof(why));
    this.#save(this.#state);
    const witness = await this.#register().catch((thrown: unknown) => this.#forgetEndedRequest(thrown));
    this.#save({ ...this.#state, witness });
    return retrying(() => this.renew(), true);
  }

  /** The next start then asks the owner again, unless the program sets the request id. */
  #forgetEndedRequest(thrown: unknown): never {
    if (!isDeniedFor(thrown, REQUEST_ENDED)) throw thrown;
    this.#save({ ...this.#state, requestId: generateNonce(randomBytes) });
    const { code, message } = toCotalError(thrown);
    const how = this.#options.requestId === undefined ? "start the service" : "change service.requestId";
    throw notExecuted(code, message, `${how} to propose it again`);
  }

  async #register(): Promise<Witness> {
    const { credentials, contract, signal, retrying, onProposal } = this.#options;
    const { requestId, clusterDigests } = this.#state;
    const artifacts = contract.artifacts.map(({ text }) => text);
    const request = { ...this.#common(requestId), clusterDigests, artifacts };
    const register = async () =>
      askAuthority(
        exchangeOf(credentials),
        await this.#ownerProof("it has not been registered"),
        { ...request, operation: "register", expected: { state: "any" } },
        "approval-required",
        "registered",
      );
    let answer = await retrying(register);
    if (answer.state === "approval-required") onProposal?.(answer.service);
    while (answer.state === "approval-required") {
      await pause(POLL_MS, signal);
      if (signal?.aborted)
        throw notExecuted(ErrorCode.Cancelled, `stopped waiting for the approval of ${request.endpoint}`);
      answer = await retrying(register, true);
    }
    return answer.witness;
  }

  /** Makes one attempt to get new tokens. A failure to store the new proof is only reported, because the tokens work. */
  async renew(): Promise<Tokens> {
    const { renewalProof: token } = this.#state;
    const tokens = await this.#renewWith(token);
    try {
      this.#save({ ...this.#state, renewalProof: tokens.renewalProof });
    } catch (thrown) {
      this.#options.onFault(toCotalError(thrown));
    }
    return tokens;
  }

  async #renewWith(token: string | undefined): Promise<Tokens> {
    if (token === undefined)
      return this.#requestTokens("activate", await this.#ownerProof("it has not been activated"));
    try {
      return await this.#requestTokens("renew", { kind: "renewal", token });
    } catch (thrown) {
      if (!isCode(thrown, ErrorCode.Unauthenticated)) throw thrown;
      return this.#requestTokens("activate", await this.#ownerProof("its renewal proof is no longer valid"));
    }
  }

  async #requestTokens(operation: "activate" | "renew", proof: Proof): Promise<Tokens> {
    const { witness } = this.#state;
    if (witness === undefined) throw new CotalError(ErrorCode.Internal, "the service has not been registered");
    const request = { ...this.#common(digestHex(canonicalDigest(witness))), operation, witness };
    const { date, ...tokens } = await askAuthority(exchangeOf(this.#options.credentials), proof, request, "credential");
    return { ...tokens, lifeMs: tokens.accessExpiresAt * 1000 - date };
  }

  #common(requestId: string) {
    const { space, accountPublicKey, endpoint, name } = this.#state;
    return { space, accountPublicKey, endpoint, name, requestId };
  }

  async #ownerProof(why: string): Promise<Proof> {
    const { credentials, endpoint } = this.#options;
    try {
      return { kind: "idp", token: await fetchIdToken(credentials) };
    } catch (thrown) {
      const { code, message, next } = toCotalError(thrown);
      throw notExecuted(code, `${endpoint} needs its owner's sign-in (${why}): ${message}`, next);
    }
  }

  #save(state: ServiceState): void {
    this.#state = state;
    writeState(this.#options.stateFile, state);
  }
}

/** Resolved for each request, because a restart can change a local space's address. */
const exchangeOf = ({ exchange }: UserCredentials): ExchangeAt =>
  typeof exchange === "function" ? exchange() : exchange;
