/** `cotal login`: signs in and stores the result in the state directory for later commands. */
import type { Command } from "commander";
import { isWebSocketAddress } from "../../../shared/core/broker/connection/websocket-address.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { UsageError, argument, wholeNumber } from "../../core/exit.ts";
import {
  type SignedIn,
  exchangeUrl,
  readLogin,
  idTokenTimes,
  writeLogin,
} from "../../../shared/local/sign-in/login-file.ts";
import { withLoginLock } from "../../../shared/local/sign-in/login-lock.ts";
import { openTokenFile } from "../token-file.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import {
  OWN_ACTOR,
  exchangeAt,
  exchangeOnce,
  isOwnSpace,
  isUserSpace,
  noSignInError,
} from "../../../shared/local/sign-in/sign-in.ts";
import { issuerAddress } from "../../../shared/local/sign-in/oidc/address.ts";
import { type ProviderFlags, selectProvider } from "../oidc/select-provider.ts";
import { DEFAULT_SPACE, type Target, choosesSpace, resolveTarget } from "../../core/connection/target.ts";
import { oneLine, table } from "../../core/output/text.ts";
import { examples } from "../../core/output/help.ts";

type LoginOptions = ProviderFlags & {
  readonly device?: boolean;
  readonly timeout?: number;
  readonly tokenFile?: string;
  readonly exchange?: string;
};

const WAIT_SECONDS = 300;

export function registerLogin(program: Command): void {
  const login = program
    .command("login")
    .description("Sign in through the space's identity provider. A local space usually needs no login.")
    .addHelpText("after", examples("login --exchange https://auth.example.com", "login --device"))
    .option("--device", "sign in by entering a code in a browser on another device")
    .option("--issuer <url>", "identity provider URL (default: COTAL_IDP_ISSUER, or the space's provider)")
    .option("--client-id <id>", "OAuth client id (default: COTAL_IDP_CLIENT_ID, or the space's client)")
    .option("--exchange <url>", "URL of the space's token exchange (default: the local one)")
    .option("--token-file <file>", "sign in with the ID token in this file, which is read at each use; - reads stdin")
    .option(
      "--redirect-port <n>",
      "port of the redirect URI (default: the space's, or any free port)",
      wholeNumber("--redirect-port", 1, 65_535),
    )
    .option(
      "--timeout <s>",
      `seconds to wait for the sign-in (default: ${WAIT_SECONDS})`,
      wholeNumber("--timeout", 1, 3600),
    );
  handle<LoginOptions>(login, signIn);
}

async function signIn({ options, out, target: getTarget }: Invocation<LoginOptions>): Promise<void> {
  // A remote space is not the current project's.
  const isRemote = options.exchange !== undefined && !choosesSpace(options);
  const target = isRemote ? resolveTarget({ ...options, space: DEFAULT_SPACE }) : getTarget();
  validateUrls(options);
  const exchange = options.exchange ?? storedExchange(target);
  if (exchange === undefined && !isUserSpace(target)) throw noSignInError(target);
  const exchangeField = exchange === undefined ? {} : { exchange };
  const login =
    options.tokenFile === undefined
      ? await signInWithProvider(target, options, out, exchangeField)
      : ({ v: 1, kind: "token", ...(await tokenFromOptions(options, options.tokenFile)), ...exchangeField } as const);
  // Store the login only after the exchange has accepted it.
  const { owner, servers } = await exchangeOnce(target, OWN_ACTOR, asTokenLogin(login));
  await withLoginLock(target, () => Promise.resolve(writeLogin(target, login)));
  const isRenewable = login.kind === "provider" && login.refreshToken !== undefined;
  const expires = login.kind === "dev" || isRenewable ? undefined : idTokenTimes(login.idToken).expires;
  out.item(
    {
      kind: "login",
      space: target.space,
      owner,
      by: login.kind,
      ...(login.kind === "provider" ? { issuer: login.issuer, stays: isRenewable } : {}),
      ...(expires === undefined ? {} : { expires }),
    },
    `Signed in to ${oneLine(target.space)} with ${describeMethod(login)}.`,
    ...table([
      ["owner", owner],
      ["actor", `${OWN_ACTOR} (choose another with --as NAME)`],
      ...(isRenewable ? [["until", "you sign out (cotal logout) or the provider ends the session"]] : []),
      ...(expires === undefined ? [] : [["until", new Date(expires * 1000).toISOString()]]),
    ]),
  );
  // One connection cannot use both WebSocket and TCP addresses.
  const usable = servers?.filter((each) => isWebSocketAddress(each) === isWebSocketAddress(servers[0] ?? "")) ?? [];
  if (exchange !== undefined && usable.length > 0 && !target.hasExplicitServer)
    out.note(`To use the space, set COTAL_SERVER to ${oneLine(usable.join(","))}`);
}

/** Rejects malformed URLs as usage errors before any request is made. */
function validateUrls({ exchange, issuer }: LoginOptions): void {
  if (exchange !== undefined && !URL.canParse(exchange)) {
    throw new UsageError("--exchange must be a URL", { next: "use a URL such as https://auth.example.com" });
  }
  if (issuer !== undefined) argument(() => issuerAddress(issuer));
}

/** The exchange URL from the previous login to a remote space. */
function storedExchange(target: Target): string | undefined {
  if (isOwnSpace(target)) return undefined;
  try {
    return exchangeUrl(readLogin(target));
  } catch {
    // This login will replace the unreadable file.
    return undefined;
  }
}

type ExchangeField = { readonly exchange?: string };

async function signInWithProvider(
  target: Target,
  options: LoginOptions,
  out: Output,
  exchangeField: ExchangeField,
): Promise<SignedIn> {
  const provider = await selectProvider(options, process.env, () => exchangeAt(target, exchangeField.exchange));
  if (provider !== undefined) {
    // Imported here so that other login methods do not load the OIDC client.
    const { signInAt } = await import("../oidc/sign-in.ts");
    const { device = false, timeout = WAIT_SECONDS } = options;
    const tokens = await signInAt(provider, { device, waitMs: timeout * 1000, out });
    const { issuer, clientId, clientSecret } = provider;
    return { v: 1, kind: "provider", issuer, clientId, clientSecret, ...tokens, ...exchangeField };
  }
  if (exchangeField.exchange === undefined && options.device !== true) return { v: 1, kind: "dev" };
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the exchange of space ${target.space} does not advertise an identity provider`,
    "pass --issuer URL and --client-id ID, or an ID token with --token-file FILE",
  );
}

/** Drops the refresh token for the trial exchange. A renewal would read the login file, which is not written yet. */
function asTokenLogin(login: SignedIn): SignedIn {
  if (login.kind !== "provider") return login;
  const { idToken, exchange } = login;
  return { v: 1, kind: "token", idToken, ...(exchange === undefined ? {} : { exchange }) };
}

function describeMethod(login: SignedIn): string {
  switch (login.kind) {
    case "dev":
      return "the development issuer";
    case "token":
      return "an ID token";
    case "provider":
      return oneLine(login.issuer);
  }
}

function tokenFromOptions({ device, issuer, clientId }: LoginOptions, file: string): ReturnType<typeof openTokenFile> {
  if (device === true || issuer !== undefined || clientId !== undefined) {
    throw new UsageError("--token-file cannot be combined with --device, --issuer or --client-id", {
      next: "use either the token file or the provider options",
    });
  }
  return openTokenFile(file);
}
