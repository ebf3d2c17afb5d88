/** Sends single requests to `/service-endpoint-authority`. Errors never contain a token. */
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import {
  type ExchangeAt,
  type ExchangeHttpResponse,
  exchangeResponseError,
  getPublic,
  invalidResponseError,
  lacksRoute,
  post,
  sanitiseRemoteText,
} from "../../../identity/client/exchange.ts";
import {
  AuthorityAnswer,
  AuthorityInfo,
  type AuthorityRequest,
  type DenialReason,
  type Proof,
  SERVICE_ENDPOINTS_VARIABLE,
  ServicePath,
} from "../../../user-services/contract/http.ts";

/** Error detail: the route denied the request, for this `reason`. */
const DENIED_DETAIL = "ai.cotal.service.denied";
/** Longer than the auth service waits for the provisioner. */
const TIMEOUT_MS = 30_000;

/** The codes that a service with an actor gets in the same cases. Any other reason is `permission-denied`. */
const CODES: Readonly<Partial<Record<DenialReason, ErrorCode>>> = {
  "bad-request": ErrorCode.BadRequest,
  conflict: ErrorCode.Conflict,
  "contract-invalid": ErrorCode.ContractInvalid,
  expired: ErrorCode.Unavailable,
  "registration-pending": ErrorCode.Unavailable,
  "resource-exhausted": ErrorCode.ResourceExhausted,
  "stale-witness": ErrorCode.Expired,
  "unsupported-runtime": ErrorCode.Unimplemented,
};

export const isDeniedFor = (thrown: unknown, reasons: readonly DenialReason[]): boolean =>
  thrown instanceof CotalError &&
  thrown.details.some(({ kind, reason }) => kind === DENIED_DETAIL && reasons.some((one) => one === reason));

const routesAreOff = (): CotalError =>
  notExecuted(
    ErrorCode.Unimplemented,
    "this space does not run unattended services",
    `ask the operator to set ${SERVICE_ENDPOINTS_VARIABLE}=true, or omit service.stateFile`,
  );

/** For a response that is not the route's answer. */
function responseError(response: ExchangeHttpResponse, secrets: readonly (string | undefined)[]): CotalError {
  const { status, retryAfter, body } = response;
  return lacksRoute(response) ? routesAreOff() : exchangeResponseError(status, retryAfter, body, secrets);
}

export async function readAuthorityInfo(exchange: ExchangeAt): Promise<AuthorityInfo> {
  const response = await getPublic(exchange, ServicePath.Authority, AbortSignal.timeout(TIMEOUT_MS));
  const info = AuthorityInfo.safeParse(response.body).data;
  if (info === undefined) throw responseError(response, []);
  return info;
}

type Answer<State> = Extract<AuthorityAnswer, { state: State }>;

/** Throws unless the answer has one of `states`. `date` is the service's clock, in epoch milliseconds. */
export async function askAuthority<State extends AuthorityAnswer["state"]>(
  exchange: ExchangeAt,
  proof: Proof,
  request: AuthorityRequest,
  ...states: readonly State[]
): Promise<Answer<State> & { readonly date: number }> {
  const secrets = [proof.token, exchange.capability];
  const envelope = { v: 1, proof, request };
  const response = await post(exchange, ServicePath.Authority, envelope, secrets, AbortSignal.timeout(TIMEOUT_MS));
  const { body, date } = response;
  const answer = AuthorityAnswer.safeParse(body).data;
  if (answer === undefined) throw responseError(response, secrets);
  if (answer.state === "denied") {
    const { reason, error, next } = answer;
    throw new CotalError(CODES[reason] ?? ErrorCode.PermissionDenied, sanitiseRemoteText(error, secrets), {
      outcome: Outcome.NotExecuted,
      next: sanitiseRemoteText(next, secrets),
      details: [{ kind: DENIED_DETAIL, reason }],
    });
  }
  if (!states.some((state) => state === answer.state)) throw invalidResponseError(`unexpected state ${answer.state}`);
  return { ...(answer as Answer<State>), date };
}
