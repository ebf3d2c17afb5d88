/** Generates the OpenAPI document of the token exchange from the schemas that the auth service and the SDK use. */
import { z } from "zod";
import { AgentBody, PersonBody } from "../../services/auth/edge/exchange-request.ts";
import { MAX_BODY_BYTES, UNAUTHENTICATED_PATHS } from "../../services/auth/edge/http-refusals.ts";
import * as shape from "../../shared/identity/contract/exchange.ts";
import * as service from "../../shared/user-services/contract/http.ts";
import type { Generated } from "./generated.ts";

const { ExchangeAnswer, ExchangeErrorBody, ExchangeRateLimitBody, SignInAnswer, DevToken, ExchangePath } = shape;
const SCHEMAS = {
  PersonRequest: PersonBody,
  AgentRequest: AgentBody,
  ExchangeAnswer,
  SignInAnswer,
  DevToken,
  Keys: z.looseObject({ keys: z.array(z.looseObject({ kty: z.string(), kid: z.string() })) }),
  Refusal: ExchangeErrorBody.extend({ reason: z.string() }),
  RateLimit: ExchangeRateLimitBody,
  ServiceHostRequest: service.HostEnvelope,
  ServiceHostAnswer: service.HostAnswer,
  ServiceAuthorityInfo: service.AuthorityInfo,
  ServiceAuthorityRequest: service.AuthorityEnvelope,
  ServiceAuthorityAnswer: service.AuthorityAnswer,
  ServiceDenial: service.Denied,
};
type SchemaName = keyof typeof SCHEMAS;

const ref = (name: SchemaName) => ({ $ref: `#/components/schemas/${name}` });
const json = (name: SchemaName, ...others: SchemaName[]) => ({
  "application/json": { schema: others.length === 0 ? ref(name) : { anyOf: [name, ...others].map(ref) } },
});
const refusal = (description: string) => ({ description, content: json("Refusal") });
const OTHER = { default: refusal("A refusal. `reason` identifies it, and `next` says what to do.") };
const RETRY_AFTER = { "Retry-After": { description: "Seconds to wait.", schema: { type: "integer" } } };

const EXCHANGE_RESPONSES = {
  200: {
    description: "Connect with `sentinel` as the user JWT and `bearer` as the token, until `expiresAt` (Unix seconds).",
    content: json("ExchangeAnswer"),
  },
  400: refusal("The body is malformed, has an unknown field, or names another space."),
  401: refusal("The ID token, the agent's secret or the access secret is not valid."),
  403: refusal("The actor or the view is not permitted, or the request has an Origin header that is not allowed."),
  429: { description: "Too many requests.", headers: RETRY_AFTER, content: json("RateLimit", "Refusal") },
  503: { ...refusal("The service is busy or not ready. Try again."), headers: RETRY_AFTER },
  ...OTHER,
};

const get = (operationId: string, summary: string, description: string, name: SchemaName) => ({
  get: { operationId, summary, responses: { 200: { description, content: json(name) }, ...OTHER } },
});

const SERVICE_ROUTE =
  `Answers 404 unless the auth service has ${service.SERVICE_ENDPOINTS_VARIABLE}=true. The specification defines the operations, ` +
  "their proofs, the states and reasons, and the tokens' claims. It leaves the layout of requests, answers and the witness open, so those " +
  "field names are Cotal's. docs/reference/service-routes.md lists them.";

function serviceResponses(answer: SchemaName, pending: string) {
  const denials = Object.entries(service.DENIAL_STATUS);
  const denied = (status: number) => {
    const reasons = denials.flatMap(([reason, its]) => (its === status ? [reason] : []));
    return [
      status,
      { description: `Denied: ${reasons.join(", ")}.`, content: json("ServiceDenial", "Refusal") },
    ] as const;
  };
  return {
    200: { description: "The operation's result.", content: json(answer) },
    202: { description: pending, content: json(answer) },
    400: refusal("The body is malformed, names another space, or has the wrong kind of proof."),
    401: refusal("The proof is not valid."),
    ...Object.fromEntries([...new Set(denials.map(([, status]) => status))].map(denied)),
    503: { ...refusal("The request may have been recorded. Repeat it unchanged."), headers: RETRY_AFTER },
    ...OTHER,
  };
}

const PATHS = {
  [ExchangePath.Exchange]: {
    post: {
      operationId: "exchange",
      summary: "Trade an ID token or a managed agent's secret for a bearer token",
      description: "Only the loopback listener requires the access secret. An ordinary client sends no `view`.",
      security: [{ accessSecret: [] }, {}],
      requestBody: { required: true, content: json("PersonRequest", "AgentRequest") },
      responses: EXCHANGE_RESPONSES,
    },
  },
  [shape.AGENT_PATH_PREFIX + ExchangePath.Exchange]: {
    post: {
      operationId: "agentExchange",
      summary: "Trade a managed agent's secret for a bearer token, without the access secret",
      requestBody: { required: true, content: json("AgentRequest") },
      responses: EXCHANGE_RESPONSES,
    },
  },
  [ExchangePath.DevToken]: {
    post: {
      operationId: "devToken",
      summary: "Get an ID token from the development issuer",
      description: "Only on the loopback listener of a space that has the development issuer.",
      security: [{ accessSecret: [] }],
      responses: { 200: { description: "The local user's ID token.", content: json("DevToken") }, ...OTHER },
    },
  },
  [ExchangePath.SignIn]: get(
    "signIn",
    "Find the space's OpenID Connect provider",
    "The provider's settings, or an empty object if there is none.",
    "SignInAnswer",
  ),
  [UNAUTHENTICATED_PATHS.jwks]: get("jwks", "Get the keys that verify bearer tokens", "A JSON Web Key Set.", "Keys"),
  [service.ServicePath.Host]: {
    post: {
      operationId: "serviceHost",
      summary: "Approve or revoke a user-owned service, or choose its callers",
      description: `${SERVICE_ROUTE} Only the operator's operations need the access secret.`,
      security: [{}, { accessSecret: [] }],
      requestBody: { required: true, content: json("ServiceHostRequest") },
      responses: serviceResponses("ServiceHostAnswer", "The request that operation-read names has not completed."),
    },
  },
  [service.ServicePath.Authority]: {
    ...get(
      "serviceAuthorityInfo",
      "Get the account that requests name, and the keys that verify a service's tokens",
      "The space's public identity.",
      "ServiceAuthorityInfo",
    ),
    post: {
      operationId: "serviceAuthority",
      summary: "Register an unattended service, and renew its tokens",
      description: `${SERVICE_ROUTE} The body may have ${service.MAX_AUTHORITY_BODY_BYTES} bytes.`,
      requestBody: { required: true, content: json("ServiceAuthorityRequest") },
      responses: serviceResponses("ServiceAuthorityAnswer", "The owner has yet to approve. Repeat the request."),
    },
  },
};

function jsonSchema(schema: z.ZodType) {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io: "input" });
  return rest;
}

export function exchangeOpenApi() {
  return {
    openapi: "3.1.0",
    info: {
      title: "Cotal token exchange",
      version: "1",
      description:
        "The routes with which a client signs in; see docs/reference/build-a-client.md. " +
        `Bodies are JSON of at most ${MAX_BODY_BYTES} bytes, unless a route says otherwise. Query strings are refused, and so are origins that are not in COTAL_WEB_ORIGINS. ` +
        "The routes for chat sessions, managers, retirement and closing sessions are not described here.",
    },
    paths: PATHS,
    components: {
      schemas: Object.fromEntries(Object.entries(SCHEMAS).map(([name, schema]) => [name, jsonSchema(schema)])),
      securitySchemes: {
        accessSecret: {
          type: "apiKey",
          in: "header",
          name: shape.ExchangeHeader.AccessSecret,
          description: "The field `capability` of run/exchange-SPACE.json in the state directory.",
        },
      },
    },
  };
}

export function generateExchange(): Generated[] {
  return [
    { file: "docs/reference/exchange-openapi.json", text: `${JSON.stringify(exchangeOpenApi(), undefined, 2)}\n` },
  ];
}
