/**
 * Keeps a remote manager registered and connected (§13.6).
 *
 * Invariants
 * 1. The manager is degraded while it is disconnected or its last renewal failed. Nothing here stops an agent.
 * 2. Its private key is generated for each registration and never leaves this process.
 * 3. It registers again only if the space no longer accepts that key, such as after a restore, or after a sleep that
 *    outlasted its credential.
 */
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import {
  type ConnectOptions,
  type Connection,
  openConnection,
} from "../../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import {
  type CotalError,
  ErrorCode,
  isTimeout,
  loginTimeoutError,
  notExecuted,
  toCotalError,
} from "../../../shared/core/contract/errors.ts";
import { hasAuthorityEnded } from "../../../shared/identity/rows/authorities.ts";
import type { Registration } from "../../../shared/identity/contract/authorities.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import { expiryOf } from "../../../shared/core/keys/nats-jwt.ts";
import { renewalInterval } from "../../../shared/core/keys/lifetimes.ts";
import type { Register } from "../../../shared/agents/manager-process.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { isExchangeError } from "../../../shared/identity/client/exchange.ts";
import { isTransient } from "../errors.ts";

export type LinkOptions = {
  readonly broker: Pick<ConnectOptions, "servers" | "tls">;
  readonly register: Register;
  /** Called for each new connection, but not when one reconnects. */
  readonly onConnection: (connection: Connection, registration: Registration) => Promise<void>;
  /** Called when the reason for being degraded changes. */
  readonly onProblem: (problem: CotalError | undefined) => void;
  readonly renewMs?: number | undefined;
};

const RENEW_MS = 60_000;
const START_MS = 600_000;
const PING_MS = 5000;
/** Slow enough to leave most of the user's sign-in rate limit to their other programs. */
const BACKOFF = { baseMs: 1000, capMs: 15_000 };

const disconnectedError = (): CotalError =>
  notExecuted(ErrorCode.Unavailable, "it cannot reach the broker", "check the network");

/** The broker also rejects a login that the auth service answers too late, and this key has just been registered. */
const unconfirmedLoginError = (): CotalError =>
  loginTimeoutError(
    "the auth service registered this manager, but did not confirm its login to the broker in time",
    "check that --server is this space's broker, and the load and the log of the auth service",
  );

export class Link {
  /** Why the manager is degraded. */
  problem: CotalError | undefined;
  readonly #options: LinkOptions;
  #login: { readonly key: SigningKey; registration: Registration } | undefined;
  #connection: Connection | undefined;
  #renewalError: CotalError | undefined;
  #wake = new AbortController();

  constructor(options: LinkOptions) {
    this.#options = options;
  }

  /** The first `refresh`. It is repeated only while the space is slow, so that a wrong address fails at once. */
  async start(stopping: AbortSignal, onRetry: (error: CotalError) => void): Promise<void> {
    const retryIf = (error: CotalError): boolean => {
      // Once the space has answered, the address is right.
      const isBusy = this.#login !== undefined && isExchangeError(error) && isTransient(error);
      const hasExpired = this.#login !== undefined && error.code === ErrorCode.Expired && !hasAuthorityEnded(error);
      if (!isTimeout(error) && !isBusy && !hasExpired) return false;
      if (hasExpired) this.#login = undefined;
      onRetry(error);
      return true;
    };
    await retry({ retryIf, delay: BACKOFF, timeoutMs: START_MS, signal: stopping }, () => this.refresh());
  }

  /** Registers or renews, and connects if necessary. */
  async refresh(): Promise<void> {
    const { register } = this.#options;
    if (this.#login === undefined) {
      await this.close();
      const key = newKey("user");
      this.#login = { key, registration: await register({ kind: "prepare", userKey: key.publicKey }) };
    }
    const login = this.#login;
    // A registration has no sentinel until it is activated.
    const { sentinel, epoch } = login.registration;
    login.registration = await register({
      kind: sentinel === undefined ? "activate" : "renew",
      userKey: login.key.publicKey,
      epoch,
    });
    if (this.#connection?.nc.isClosed() !== false) await this.#connect(login.key, () => login.registration);
  }

  /** Renews until `stopping` aborts. Throws if the manager has been removed from the space. */
  async maintain(stopping: AbortSignal): Promise<void> {
    const { renewMs = renewalInterval(RENEW_MS) } = this.#options;
    stopping.addEventListener("abort", () => this.#wake.abort());
    for (let failures = 0; !stopping.aborted;) {
      await pause(failures === 0 ? renewMs : Math.min(renewMs, backoffDelay(BACKOFF, failures - 1)), this.#wake.signal);
      if (stopping.aborted) return;
      this.#wake = new AbortController();
      const error = await this.refresh().then(() => undefined, toCotalError);
      if (error !== undefined && hasAuthorityEnded(error)) throw error;
      if (error?.code === ErrorCode.Expired) this.#login = undefined;
      failures = error === undefined ? 0 : failures + 1;
      this.#renewalError = error;
      this.#report();
    }
  }

  async close(): Promise<void> {
    const connection = this.#connection;
    this.#connection = undefined;
    await connection?.close();
  }

  async #connect(key: SigningKey, current: () => Registration): Promise<void> {
    const { instanceId } = current();
    const jwt = (): string => current().sentinel ?? "";
    const connection = await openConnection({
      ...this.#options.broker,
      name: instanceId,
      inboxPrefix: inboxPrefix(instanceId, key.publicKey),
      authenticator: { jwt, sign: key.sign, expires: () => expiryOf(jwt()) },
      // After these attempts the connection closes, and `maintain` opens another.
      reconnect: { kind: "bounded", attempts: 3 },
      pingMs: PING_MS,
      onStatus: () => {
        if (this.#connection !== undefined) this.#report();
      },
    }).catch((thrown: unknown) => {
      throw toCotalError(thrown).code === ErrorCode.Unauthenticated ? unconfirmedLoginError() : thrown;
    });
    try {
      await this.#options.onConnection(connection, current());
    } catch (thrown) {
      await connection.close();
      throw thrown;
    }
    this.#connection = connection;
    void connection.closed.then(() => this.#wake.abort());
  }

  #report(): void {
    const problem = this.#renewalError ?? (this.#connection?.isUp() === true ? undefined : disconnectedError());
    if (problem?.message === this.problem?.message) return;
    this.problem = problem;
    this.#options.onProblem(problem);
  }
}
