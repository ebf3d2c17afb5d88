/**
 * The routes through which `cotal console` signs its user in. The server has no credential of its own, so it asks that
 * command for new bearer tokens, operator reports and the project. The login lasts while the command polls.
 */
import type { FastifyInstance } from "fastify";
import {
  Answer,
  Bearer,
  CliPath,
  WithLoginKey,
  LoginRequest,
  OperatorReport,
  type ServerRequest,
  topicOf,
} from "../../cli/console/messages.ts";
import { waitAtMost } from "../../shared/core/async/wait.ts";
import type { SessionCredentials } from "../../shared/sdk/index.ts";
import { CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { type Login, type Logins, newSecret, signedOutError } from "./logins.ts";

/** How long a poll stays open while there is no request for the command. */
const POLL_MS = 10_000;
const ANSWER_MS = 30_000;
/** An erasure waits for agents and runs to stop. */
const ERASURE_MS = 300_000;
/** A login ends after this long without a call from its command. */
const SILENCE_MS = 60_000;

/** The server's requests to one `cotal console` process, which polls for them. Those on one topic share an answer. */
class Requests {
  readonly #unsent = new Set<ServerRequest>();
  readonly #pending = new Map<string, PromiseWithResolvers<Answer>>();
  #wake = Promise.withResolvers<void>();

  async ask(request: ServerRequest, waitMs = ANSWER_MS): Promise<unknown> {
    const topic = topicOf(request);
    let pending = this.#pending.get(topic);
    if (pending === undefined) {
      this.#pending.set(topic, (pending = Promise.withResolvers()));
      this.#unsent.add(request);
      this.wake();
    }
    const answer = await waitAtMost(pending.promise, waitMs);
    if (this.#pending.get(topic) === pending) this.#pending.delete(topic);
    // Nobody waits for the answer any longer.
    if (typeof request !== "string") this.#unsent.delete(request);
    if (answer === undefined)
      throw notExecuted(ErrorCode.Unavailable, "cotal console did not answer", "check that it is running");
    if (answer.error !== undefined) throw new CotalError(answer.error.code, answer.error.message, answer.error);
    return answer.value;
  }

  /** Returns at most one request, because a task is long and the command limits the size of a response. */
  async poll(): Promise<ServerRequest[]> {
    this.#wake = Promise.withResolvers();
    if (this.#unsent.size === 0) await waitAtMost(this.#wake.promise, POLL_MS);
    const [next] = this.#unsent;
    if (next === undefined) return [];
    this.#unsent.delete(next);
    return [next];
  }

  answer(answer: Answer): void {
    this.#pending.get(answer.topic)?.resolve(answer);
  }

  wake(): void {
    this.#wake.resolve();
  }
}

type Client = { readonly login: Login; readonly requests: Requests; readonly expiry: NodeJS.Timeout };

export function addCliSignIn(app: FastifyInstance, logins: Logins, space: string, origin: () => string): void {
  const clients = new Map<string, Client>();
  const clientOf = (body: unknown): Client => {
    const client = clients.get(WithLoginKey.parse(body).key);
    if (client === undefined) throw signedOutError();
    client.expiry.refresh();
    return client;
  };
  app.post(CliPath.Login, async ({ body, ip }) => {
    const { credentials, isOperator, hasProject, actsAsOperator } = LoginRequest.parse(body);
    const [key, requests] = [newSecret(), new Requests()];
    const renew = (): Promise<unknown> =>
      clients.has(key) ? requests.ask("bearer") : Promise.reject(signedOutError());
    const operatorReport = async (): Promise<OperatorReport> => OperatorReport.parse(await requests.ask("report"));
    const project = (name: string, args: unknown): Promise<unknown> => requests.ask({ id: newSecret(), name, args });
    const operator = (name: string, args: unknown): Promise<unknown> =>
      requests.ask({ id: newSecret(), name, args, asOperator: true }, name === "erase" ? ERASURE_MS : ANSWER_MS);
    const hooks = {
      ...(isOperator && { operatorReport, operator, actsAsOperator }),
      ...(hasProject && { project }),
    };
    const login = await logins.open(ip, renewable(credentials, space, renew), hooks);
    const expiry = setTimeout(() => void login.session.close(), SILENCE_MS);
    clients.set(key, { login, requests, expiry });
    void login.session.closed.then(() => {
      clearTimeout(expiry);
      clients.delete(key);
      requests.wake();
    });
    return { key };
  });
  app.post(CliPath.Link, async ({ body }) => ({ link: `${origin()}/${logins.newLink(clientOf(body).login)}` }));
  app.post(CliPath.Poll, ({ body }) => clientOf(body).requests.poll());
  app.post(CliPath.Answer, async ({ body }) => clientOf(body).requests.answer(Answer.parse(body)));
  app.post(CliPath.Logout, ({ body }) => clientOf(body).login.session.close());
}

/** Makes a bearer token renewable: the first fetch returns the given token, and later ones call `renew`. */
function renewable(
  given: LoginRequest["credentials"],
  space: string,
  renew: () => Promise<unknown>,
): SessionCredentials {
  if (given.kind !== "bearer") return given;
  const unused = [given.bearer];
  return {
    kind: "bearer",
    space,
    actor: given.bearer.actor,
    fetch: async () => unused.pop() ?? Bearer.parse(await renew()),
  };
}
