/** Signs the CLI's user in to a console server, and answers its requests for tokens, reports and the project. */
import { readFileSync } from "node:fs";
import { z } from "zod";
import type { Credentials } from "../../shared/identity/client/identity.ts";
import { fetchBounded } from "../../shared/core/fetch.ts";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { exchangeOnce } from "../../shared/local/sign-in/sign-in.ts";
import type { Target } from "../core/connection/target.ts";
import {
  CliPath,
  Failure,
  WithLoginKey,
  type LoginRequest,
  type OperatorReport,
  type ProjectRequest,
  ServerRequest,
  topicOf,
} from "./messages.ts";

export type ConsoleLogin = {
  /** Returns a URL that signs a browser in to this login. */
  readonly newLink: () => Promise<string>;
  /** Keeps the user signed in until `signal` aborts. Throws if the server ends the login. */
  readonly serve: (signal: AbortSignal) => Promise<void>;
};

const REQUEST_MS = 30_000;
const MAX_RESPONSE_BYTES = 131_072;

/** What the server may ask for besides tokens. */
type Services = {
  /** Only for the operator. */
  readonly report: (() => Promise<OperatorReport>) | undefined;
  readonly project: ((request: ProjectRequest) => Promise<unknown>) | undefined;
  readonly operator: ((request: ProjectRequest) => Promise<unknown>) | undefined;
  readonly actsAsOperator: boolean;
};

export async function logIn(
  url: string,
  target: Target,
  credentials: Credentials,
  { report, project, operator, actsAsOperator }: Services,
): Promise<ConsoleLogin> {
  const request: LoginRequest = {
    credentials: await credentialsForServer(target, credentials),
    isOperator: report !== undefined,
    hasProject: project !== undefined,
    actsAsOperator,
  };
  const { key } = WithLoginKey.parse(await post(url, CliPath.Login, request));
  const valueFor = async (asked: ServerRequest): Promise<unknown> => {
    if (typeof asked !== "string") return (asked.asOperator === true ? operator : project)?.(asked);
    if (asked === "report") return report?.();
    return credentials.kind === "user" ? exchangeOnce(target, credentials.actor) : undefined;
  };
  const answer = async (asked: ServerRequest): Promise<void> => {
    const result = await valueFor(asked).then(
      (value) => ({ value }),
      (thrown: unknown) => {
        const { code, message, next } = toCotalError(thrown);
        return { error: { code, message, next } };
      },
    );
    // The server reports or repeats a request that gets no answer.
    await post(url, CliPath.Answer, { key, topic: topicOf(asked), ...result }).catch(() => undefined);
  };
  return {
    newLink: async () =>
      z.object({ link: z.url({ protocol: /^https?$/ }) }).parse(await post(url, CliPath.Link, { key })).link,
    serve: async (signal) => {
      try {
        for (;;)
          for (const asked of ServerRequest.array().parse(await post(url, CliPath.Poll, { key }, signal)))
            void answer(asked);
      } catch (thrown) {
        if (!signal.aborted) throw thrown;
      }
      // The login also ends by itself once the polls stop.
      await post(url, CliPath.Logout, { key }).catch(() => undefined);
    },
  };
}

/** Converts credentials to a form that the server can use without reading this machine's files. */
async function credentialsForServer(target: Target, credentials: Credentials): Promise<LoginRequest["credentials"]> {
  if (credentials.kind === "user") return { kind: "bearer", bearer: await exchangeOnce(target, credentials.actor) };
  return "file" in credentials ? { kind: "static", text: readFileSync(credentials.file, "utf8") } : credentials;
}

async function post(
  url: string,
  path: string,
  body: object,
  signal = AbortSignal.timeout(REQUEST_MS),
): Promise<unknown> {
  const init = { method: "POST", headers: { "content-type": "application/json" }, redirect: "error", signal } as const;
  const unreachable = notExecuted(
    ErrorCode.Unavailable,
    `cannot reach a console at ${url}`,
    "check that it is running",
  );
  const response = await fetchBounded(
    new URL(path, url),
    { ...init, body: JSON.stringify(body) },
    MAX_RESPONSE_BYTES,
  ).catch(() => Promise.reject(unreachable));
  const json = parseJson(await response.text());
  if (response.ok) return json;
  const failure = Failure.safeParse(json).data;
  throw failure === undefined ? unreachable : new CotalError(failure.code, failure.message, failure);
}
