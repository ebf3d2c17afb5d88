/**
 * Lets a program authenticate with the CLI's login on this machine.
 *
 * ```ts
 * const session = await connect({ servers: ["127.0.0.1:4222"], credentials: signedIn({ actor: "scout" }) });
 * ```
 */
import { existsSync } from "node:fs";
import { requestWake } from "./wake.ts";
import { spaceOfDirectory } from "./project-spaces.ts";
import { DEFAULT_SPACE, defaultState, launcherPaths } from "./state-folder.ts";
import { ErrorCode, notExecuted } from "../core/contract/errors.ts";
import { parseJson } from "../core/contract/json.ts";
import { tryReadFile } from "../core/files.ts";
import { agentExchange } from "../identity/client/agent-exchange.ts";
import type { ExchangeAt } from "../identity/client/exchange.ts";
import type { AgentCredentials, UserCredentials } from "../identity/client/identity.ts";
import { emitWarning } from "../core/process-warning.ts";
import { SecretFile } from "./sign-in/secret-file.ts";
import { type LoginLocation, exchangeUrl, readLogin } from "./sign-in/login-file.ts";
import { isOwnSpace, userCredentials } from "./sign-in/sign-in.ts";
import { SpaceAddress } from "./sign-in/secret-file.ts";

/** Options of `signedIn`. */
export type SignedInOptions = {
  /** Which of the signed-in user's actors to act as. */
  readonly actor: string;
  /** Defaults to the space of the current directory's project, as in the CLI, or `main`. */
  readonly space?: string;
  /** The state directory. Defaults to the one that the CLI uses. */
  readonly state?: string;
};

/**
 * Returns credentials for `connect`. The stored login is read on each use, so a later `cotal login` takes effect.
 * Connecting wakes a local space that sleeps.
 * @see docs/teams/sdk.md#receive-and-reply
 */
export function signedIn({ actor, space, state = defaultState(process.env) }: SignedInOptions): UserCredentials {
  if (space !== undefined) return userCredentials({ state, space }, actor);
  const main = { state, space: DEFAULT_SPACE };
  const own = spaceOfDirectory(state, ".")?.space ?? DEFAULT_SPACE;
  // After a sign-in to a remote `main`, the program is not meant for a local space.
  if (own === DEFAULT_SPACE || exchangeUrl(readLogin(main)) !== undefined) return userCredentials(main, actor);
  return { ...userCredentials({ state, space: own }, actor), alternative: userCredentials(main, actor) };
}

/** Options of `withSecret`. */
export type SecretOptions = {
  /** The URL of the space's token exchange. Defaults to the one that the CLI uses. */
  readonly exchange?: string;
  /** The state directory, in which that default is found. */
  readonly state?: string;
};

/**
 * Returns credentials for `connect` or `hostEndpoint` that need nobody's sign-in. Reads the file once. Throws
 * `failed-precondition` if neither the options, the state directory nor the file say where the token exchange is.
 * With a file that has no address at all, it prints a warning instead, and `connect` waits for the space.
 * @example const credentials = withSecret("notes.secret"); // from cotal actor secret notes --out notes.secret
 */
export function withSecret(file: string, options: SecretOptions = {}): AgentCredentials {
  const stored = readSecretFile(file);
  const location = { state: options.state ?? defaultState(process.env), space: stored.space };
  const exchange = options.exchange === undefined ? exchangeOfState(location) : exchangeAtUrl(options.exchange);
  if (exchange !== undefined) return credentialsOf(stored, exchange);
  const hasAddress = Object.keys(SpaceAddress.parse(stored)).length > 0;
  if (hasAddress) return credentialsOf(stored, exchangeOfFile(stored, file));
  // Only the state directory can say where the space is, and the program may start before it is mounted or restored.
  emitWarning(`Waiting for space ${stored.space} to appear in ${location.state}`, {
    code: "COTAL_SPACE_NOT_FOUND",
    detail: FIND_EXCHANGE,
  });
  return credentialsOf(stored, localExchange(location));
}

/** What `fromSecret` returns. */
export type SecretLogin = {
  readonly servers: readonly string[];
  readonly credentials: AgentCredentials;
  /** The actor's role, so that `onRequest` gets that role's requests. */
  readonly role?: string;
};

/**
 * Returns all the options for `connect` or `hostEndpoint` from a secret's file, which also says where the space is.
 * The default file is the one that `COTAL_SECRET_FILE` names.
 * @example const session = await connect(fromSecret());
 * @see docs/operate/application.md#connect-a-container
 */
export function fromSecret(file = process.env["COTAL_SECRET_FILE"]): SecretLogin {
  if (!file) {
    const next = "set it to the file that cotal team up or cotal actor secret wrote for this program";
    throw notExecuted(ErrorCode.FailedPrecondition, "cannot sign in: COTAL_SECRET_FILE is not set", next);
  }
  const stored = readSecretFile(file);
  const { servers, role } = stored;
  if (servers === undefined) {
    const next = "have the operator write a new one with cotal actor secret, or use withSecret";
    throw notExecuted(ErrorCode.FailedPrecondition, `${file} does not say where the space is`, next);
  }
  const credentials = credentialsOf(stored, exchangeOfFile(stored, file));
  return { servers, credentials, ...(role !== undefined && { role }) };
}

type LocateExchange = () => ExchangeAt;

const FIND_EXCHANGE =
  'pass the address of the token exchange, as in withSecret(file, { exchange: "https://auth.example.com" }); ' +
  "for a container of a Compose deployment, write the file with cotal actor secret in the service cli";

function readSecretFile(file: string): SecretFile {
  const text = tryReadFile(file);
  const stored = SecretFile.safeParse(parseJson(text ?? "")).data;
  if (stored !== undefined) return stored;
  const why = text === undefined ? "the file is missing or not readable" : "the file is damaged or of another kind";
  const next = "have the operator write a new one with cotal actor secret or cotal team up";
  throw notExecuted(ErrorCode.FailedPrecondition, `cannot read a secret from ${file}: ${why}`, next);
}

function credentialsOf({ space, owner, actor, secret }: SecretFile, exchange: LocateExchange): AgentCredentials {
  return { kind: "agent", space, owner, actor, secret, exchange };
}

/** Omits `plaintext`, so that the secret never leaves this machine without TLS. */
function exchangeAtUrl(urlOrFile: string): LocateExchange {
  const locate = agentExchange(urlOrFile);
  return () => ({ url: locate().url });
}

/** Returns `undefined` if the state directory does not know the space, so that waiting for it would never end. */
function exchangeOfState(location: LoginLocation): LocateExchange | undefined {
  const { state, space } = location;
  const remote = exchangeUrl(readLogin(location));
  if (remote !== undefined) return exchangeAtUrl(remote);
  const isKnown = isOwnSpace(location) || existsSync(launcherPaths(state).exchangeFile(space));
  return isKnown ? localExchange(location) : undefined;
}

function localExchange(location: LoginLocation): LocateExchange {
  const { state, space } = location;
  const locate = exchangeAtUrl(launcherPaths(state).exchangeFile(space));
  return () => {
    if (requestWake(location)) return locate();
    // The session repeats a failed exchange, and so waits for the space.
    throw notExecuted(ErrorCode.Unavailable, `space ${space} is waking`, "try again in a moment");
  };
}

function exchangeOfFile({ space, state, privateExchange }: SecretFile, file: string): LocateExchange {
  if (privateExchange !== undefined) return agentExchange(privateExchange);
  const exchange = state === undefined ? undefined : exchangeOfState({ state, space });
  if (exchange !== undefined) return exchange;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot find the token exchange of space ${space} for the secret in ${file}`,
    FIND_EXCHANGE,
  );
}
