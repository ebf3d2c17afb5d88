/**
 * Signed-in users. A login is one SDK session, which one-time links make available to browsers.
 *
 * Invariants
 * 1. A login exists only after the broker has accepted its credentials, and ends when its session closes.
 * 2. Logins share no data, so the broker and the daemons decide everything that a user may see and do.
 * 3. A browser needs both a cookie and a key in its local storage. A cookie alone would not do, because browsers send
 *    it to every port of a host, including a server that an agent has started.
 */
import { randomBytes } from "node:crypto";
import { EventEmitter } from "node:events";
import { LRUCache } from "lru-cache";
import type { OperatorReport } from "../../cli/console/messages.ts";
import { authorOfIdToken } from "../../shared/local/sign-in/sign-in.ts";
import { isCode } from "../../shared/core/broker/errors.ts";
import type { Attachment } from "../../shared/sdk/agents/index.ts";
import { type CotalError, type Session, type SessionCredentials, connect } from "../../shared/sdk/index.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Author } from "../../shared/workflows/contract/forge-events.ts";
import type { ConsoleSettings } from "./config.ts";
import { createConnectQueue } from "./connect-queue.ts";

export type Login = {
  readonly session: Session;
  readonly isConnected: () => boolean;
  /** `up` follows `down`. `renewed` is the routine reconnect with a new credential, which is not an outage. */
  readonly connection: EventEmitter<{ down: []; up: []; renewed: [] }>;
  readonly auth: "user" | "static" | "open";
  /** Who the user's commits are by. It is known only after a sign-in through the identity provider. */
  readonly author: () => Promise<Author | undefined>;
  /** Open terminals, by the id that the page chose. */
  readonly terminals: Map<string, Attachment>;
  /** Streaming responses, including those that are still opening. They are aborted on sign-out and at the end. */
  readonly streams: Set<AbortController>;
  /** Asks the CLI that signed in for the results of `cotal doctor` and `cotal pending`. Set only for the operator. */
  readonly operatorReport?: () => Promise<OperatorReport>;
  /** Sends a request to the CLI that signed in, if that has a project. Use `askProject`. */
  readonly project?: (name: string, args: unknown) => Promise<unknown>;
  /** The same for a CLI that has the operator's credential. See `api/request-admin.ts`. */
  readonly operator?: (name: string, args: unknown) => Promise<unknown>;
  /** Whether `operator` also shows and changes requests. Otherwise it only reports on the space's health. */
  readonly actsAsOperator?: boolean;
  readonly onSignOut?: () => void;
};

export type BrowserKeys = { readonly cookie: string; readonly key: string };

const MAX_LOGINS = 256;
const MAX_LOGINS_PER_ACTOR = 8;
const MAX_BROWSERS_PER_LOGIN = 32;
const CONNECT_MS = 20_000;
const LINK_MS = 300_000;

export const newSecret = (): string => randomBytes(24).toString("base64url");

export const signedOutError = (): CotalError =>
  notExecuted(ErrorCode.Unauthenticated, "you are not signed in, or your access has ended", "run cotal console again");

type Access = { readonly links: LRUCache<string, true>; readonly browsers: LRUCache<string, true> };
const browserId = ({ cookie, key }: BrowserKeys): string => `${cookie} ${key}`;

export class Logins {
  readonly #settings: ConsoleSettings;
  readonly #open = new Map<Login, Access>();
  readonly #queue = createConnectQueue();

  constructor(settings: ConsoleSettings) {
    this.#settings = settings;
  }

  /** `source` identifies the client by its IP address. Sign-ins with the same one share a limit while they connect. */
  async open(
    source: string,
    credentials: SessionCredentials,
    hooks: Pick<Login, "operatorReport" | "project" | "operator" | "actsAsOperator" | "onSignOut">,
  ): Promise<Login> {
    const connection = await this.#queue(source, () => {
      if (this.#open.size < MAX_LOGINS) return openSession(this.#settings, credentials);
      throw notExecuted(ErrorCode.ResourceExhausted, "the console has too many sign-ins", "try again later");
    });
    const auth = credentials.kind === "static" || credentials.kind === "open" ? credentials.kind : "user";
    const author: Login["author"] = async () =>
      "idToken" in credentials ? authorOfIdToken(await credentials.idToken()) : undefined;
    const login: Login = { ...connection, ...hooks, auth, author, terminals: new Map(), streams: new Set() };
    const own = [...this.#open.keys(), login].filter(({ session }) => session.me.id === login.session.me.id);
    // Close the actor's oldest logins beyond the limit.
    for (const oldest of own.slice(0, -MAX_LOGINS_PER_ACTOR)) void oldest.session.close();
    const max = MAX_BROWSERS_PER_LOGIN;
    this.#open.set(login, { links: new LRUCache({ max, ttl: LINK_MS }), browsers: new LRUCache({ max }) });
    void login.session.closed.then(() => {
      this.#open.delete(login);
      for (const stream of login.streams) stream.abort();
    });
    return login;
  }

  /** Returns a URL fragment, which browsers send neither to proxies nor in `Referer`. */
  newLink(login: Login): string {
    const token = newSecret();
    this.#open.get(login)?.links.set(token, true);
    return `#link=${token}`;
  }

  /**
   * Exchanges a one-time link for a browser's keys. Refuses if the browser is signed in as another actor, because
   * anyone could otherwise switch a user's identity by sending them a link.
   */
  redeem(token: string, current: BrowserKeys): BrowserKeys {
    const [login, access] = [...this.#open].find(([, { links }]) => links.has(token)) ?? [];
    if (access === undefined)
      throw notExecuted(
        ErrorCode.Expired,
        "this link has been used or has expired",
        "press Enter in cotal console for another",
      );
    const previous = this.find(current);
    if (previous !== undefined && previous.session.me.id !== login?.session.me.id) {
      throw notExecuted(ErrorCode.Conflict, "this link is for another actor", "sign out first if you want to use it");
    }
    access.links.delete(token);
    const keys = { cookie: newSecret(), key: newSecret() };
    access.browsers.set(browserId(keys), true);
    return keys;
  }

  require(keys: BrowserKeys): Login {
    const login = this.find(keys);
    if (login === undefined) throw signedOutError();
    return login;
  }

  find(keys: BrowserKeys): Login | undefined {
    return [...this.#open].find(([, { browsers }]) => browsers.get(browserId(keys)))?.[0];
  }

  signOut(keys: BrowserKeys): void {
    const login = this.require(keys);
    this.#open.get(login)?.browsers.delete(browserId(keys));
    for (const stream of login.streams) stream.abort();
    login.onSignOut?.();
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open.keys()].map(({ session }) => session.close()));
  }
}

async function openSession(
  { servers, space }: ConsoleSettings,
  credentials: SessionCredentials,
): Promise<Pick<Login, "session" | "isConnected" | "connection">> {
  let isConnected = true;
  const connection: Login["connection"] = new EventEmitter();
  const giveUp = new AbortController();
  const timer = setTimeout(() => giveUp.abort(), CONNECT_MS);
  const session = await connect({
    servers,
    space,
    credentials,
    presence: false,
    reconnect: { kind: "endless", capMs: 2000 },
    signal: giveUp.signal,
    onEvent: (event) => {
      if (event.type === "up") {
        const change = isConnected ? "renewed" : "up";
        isConnected = true;
        connection.emit(change);
      } else if (event.type === "down" && event.expired !== true) {
        isConnected = false;
        connection.emit("down");
      }
    },
  }).finally(() => clearTimeout(timer));
  // `session.me` is only what the credentials claim, so verify it with one call. The broker denies a call under a
  // false name even while the daemons are down, so other errors can be ignored.
  await session.space().catch(async (thrown: unknown) => {
    if (!isCode(thrown, ErrorCode.PermissionDenied)) return;
    await session.close();
    throw thrown;
  });
  return { session, isConnected: () => isConnected, connection };
}
