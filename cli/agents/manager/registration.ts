/**
 * Registers a remote manager with the auth service: as a person's, an environment's or a platform's manager (§13.6).
 */
import { randomBytes } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import type { Register } from "../../../shared/agents/manager-process.ts";
import { type ExchangeAt, exchangeResponseError, refusalIn, post } from "../../../shared/identity/client/exchange.ts";
import type { SessionCredentials, UserCredentials } from "../../../shared/identity/client/identity.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { CotalError, badRequest } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { AUTHORITY_ENDED } from "../../../shared/identity/rows/authorities.ts";
import {
  AUTHORITY_CLUSTER,
  AUTHORITY_DEADLINE_MS,
  Assignment,
  AuthorityPath,
  BootstrapFile,
  Registration,
} from "../../../shared/identity/contract/authorities.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { registerWithBootstrapLogin } from "./bootstrap-connection.ts";

const HTTP_GONE = 410;

const EnvironmentLogin = BootstrapFile.extend({ secret: z.string() });
type EnvironmentLogin = z.infer<typeof EnvironmentLogin>;

/** `secrets` are redacted from error messages. */
async function send(
  exchange: ExchangeAt,
  path: string,
  content: object,
  secrets: readonly string[],
): Promise<Registration> {
  const { status, retryAfter, body } = await post(
    exchange,
    path,
    content,
    secrets,
    AbortSignal.timeout(AUTHORITY_DEADLINE_MS),
  );
  const registration = Registration.safeParse(body).data;
  if (registration !== undefined) return registration;
  const error = exchangeResponseError(status, retryAfter, body, secrets);
  if (status !== HTTP_GONE || refusalIn(body) === undefined) throw error;
  throw new CotalError(error.code, "this manager was removed from the space, or has expired", {
    next: "its agents have ended; start a new manager",
    details: [{ kind: AUTHORITY_ENDED }],
  });
}

/** `installation` is a random id that the manager stores, so that it gets the same instance id after a restart. */
export function registerAsPerson(
  user: Pick<UserCredentials, "space" | "actor" | "idToken">,
  exchange: () => ExchangeAt,
  manager: { readonly name: string; readonly installation: string },
): Register {
  return async (request) => {
    const idToken = await user.idToken();
    return send(
      exchange(),
      AuthorityPath.Manager,
      { space: user.space, actor: user.actor, idToken, ...manager, request },
      [idToken],
    );
  };
}

/** Like `registerAsPerson`, but over NATS. Each step signs in, which extends the credential that the manager's depends on. */
export function registerThroughBroker(
  target: Target,
  user: UserCredentials,
  manager: { readonly name: string; readonly installation: string },
): Register {
  return async (request) =>
    Registration.parse(await askAuth(target, user, "manager-register-own", { ...manager, request }));
}

function askAuth(target: Target, credentials: SessionCredentials, command: string, args: object): Promise<unknown> {
  addBuiltinEndpoint(EndpointName.Auth, AUTHORITY_CLUSTER);
  return withClient(
    target,
    credentials,
    async ({ call }) => (await call(EndpointName.Auth, command, args, { deadlineMs: AUTHORITY_DEADLINE_MS })).data,
  );
}

export function registerAsEnvironment(login: EnvironmentLogin): Register {
  if (login.broker !== undefined) return registerWithBootstrapLogin({ ...login, broker: login.broker });
  const { exchange: url, plaintext = false, space, owner, environmentId, bootstrapSecret, secret } = login;
  const credentials = { space, owner, environmentId, bootstrapSecret, secret };
  return (request) =>
    send({ url, plaintext }, AuthorityPath.Environment, { ...credentials, request }, [secret, bootstrapSecret]);
}

/**
 * Stores a bootstrap file's contents and a generated secret in the directory `data`, then deletes the file. Call it
 * before registering, so that a restarted manager presents the same secret.
 */
export function consumeBootstrapFile(file: string, data: string): EnvironmentLogin {
  const stored = join(data, "environment.json");
  const previous = existsSync(stored) ? EnvironmentLogin.safeParse(parseJson(readTextFile(stored))).data : undefined;
  if (previous !== undefined && !existsSync(file)) return previous;
  const bootstrap = BootstrapFile.safeParse(parseJson(readTextFile(file))).data;
  if (bootstrap === undefined)
    throw badRequest(`${file} is not a bootstrap file of version 1`, "use the same version of Cotal as the space");
  const login = { ...bootstrap, secret: previous?.secret ?? randomBytes(32).toString("base64url") };
  writePrivateInSharedFolder(stored, JSON.stringify(login));
  rmSync(file);
  return login;
}

/**
 * Gets the instance id assigned to a hosting platform's control manager, which runs no agents, and returns the function
 * that registers under it. `predecessor` is the instance that it replaces. The token exchange has no route for this, so
 * requests go over NATS with the operator's credential.
 */
export async function registerAsPlatform(target: Target, predecessor?: string): Promise<Register> {
  const ask = (command: string, args: object): Promise<unknown> =>
    askAuth(target, operatorCredentials(target), command, args);
  const assignment = Assignment.parse(await ask("platform-assign", { predecessor }));
  return async (request) => Registration.parse(await ask("platform-register", { ...assignment, request }));
}
