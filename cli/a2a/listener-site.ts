/**
 * Lets the triggers' listener serve A2A: the publications in its state directory and, if that has the operator's
 * credential, those of the space. A file takes precedence.
 */
import { setMaxListeners } from "node:events";
import type { RequestListener } from "node:http";
import { CallLimits, DEFAULT_OPEN_CALLS } from "../../services/a2a/http/limits.ts";
import { type Site, serveSite } from "../../services/a2a/http/routes.ts";
import { type SignIn, shareSessions } from "../../services/a2a/sessions.ts";
import { storedPublications } from "../../services/a2a/stored-publications.ts";
import { A2A_PATH } from "../../shared/a2a/contract/server.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { exchangeUrl, readLogin } from "../../shared/local/sign-in/login-file.ts";
import { exchangeAt } from "../../shared/local/sign-in/sign-in.ts";
import { openSession } from "../core/connection/session.ts";
import type { Target } from "../core/connection/target.ts";
import type { Output } from "../core/output/output.ts";
import type { ClientProcess } from "../webhooks/process.ts";
import { hasOperatorCredentials, operatorCalls } from "./operator-calls.ts";
import { readPublicationFile } from "./publication-files.ts";

export function listenerSite(
  target: Target,
  host: ClientProcess,
  out: Output,
  onOpenCalls: (count: number) => void,
): RequestListener {
  const calls = host.metrics.counter({
    name: `${host.metrics.prefix}a2a_calls_total`,
    help: "Calls to publications by result: served, unauthenticated, not-admitted, not-found, wrong-method, wrong-origin, rate-limited or failed.",
    labels: ["space", "result"],
  });
  calls.inc({ space: target.space, result: "failed" }, 0);
  setMaxListeners(0, host.stopping);

  const stored = storedPublications(operatorCalls(target, host.stopping));
  const ifOperator = async <T>(read: () => Promise<T>): Promise<T | undefined> =>
    hasOperatorCredentials(target) ? read() : undefined;
  const exchange = (): ReturnType<typeof exchangeAt> => exchangeAt(target, exchangeUrl(readLogin(target)));
  const signIn: SignIn = (bearer) => {
    const credentials = { kind: "agent", space: target.space, ...bearer, exchange } as const;
    return openSession({ target, credentials, out, isLongRunning: false });
  };
  const site: Site = {
    find: async (name) => readPublicationFile(target, name) ?? ifOperator(() => stored.find(name)),
    withSession: shareSessions(signIn, () => ifOperator(stored.callerKey)),
    limits: new CallLimits(DEFAULT_OPEN_CALLS, onOpenCalls),
    onResult: (result) => calls.inc({ space: target.space, result }),
    onFailure: (thrown) => host.warn(`Cannot handle an A2A call: ${toCotalError(thrown).message}`),
  };
  return (request, response) =>
    void serveSite(site, { request, response, basePath: A2A_PATH, stopping: host.stopping });
}
