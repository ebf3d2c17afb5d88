/**
 * What `cotal console` and the console server exchange. The server has no credential of its own: the command signs a
 * user in with a short-lived bearer token, and then polls for the server's requests to renew it.
 */
import { z } from "zod";
import { PendingAnswer } from "../../shared/messaging/contract/delivery-status-shapes.ts";
import { RequestHealth } from "../../shared/requests/contract/health.ts";
import { ExchangeAnswer } from "../../shared/identity/contract/exchange.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";

export const CliPath = {
  Login: "/cli/login",
  /** Returns a URL that signs a browser in to this login. */
  Link: "/cli/link",
  Poll: "/cli/poll",
  Answer: "/cli/answer",
  Logout: "/cli/logout",
} as const;

/** A bearer token. `lifeMs` is its remaining lifetime. */
export const Bearer = ExchangeAnswer.extend({ lifeMs: z.number() });

export const LoginRequest = z.object({
  credentials: z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("bearer"), bearer: Bearer }),
    z.object({ kind: z.literal("static"), text: z.string() }),
    z.object({ kind: z.literal("open"), actor: z.string(), uid: z.string().exactOptional() }),
  ]),
  /** Whether the command can supply an `OperatorReport`, and its parts `daemons` and `health`. */
  isOperator: z.boolean(),
  /** Whether the command answers a `ProjectRequest`. */
  hasProject: z.boolean(),
  /** Whether the command answers every other request with `asOperator` too. */
  actsAsOperator: z.boolean(),
});
export type LoginRequest = z.infer<typeof LoginRequest>;

/** What the server can ask the command for: a new bearer token, or an `OperatorReport`. */
export const Topic = z.enum(["bearer", "report"]);
export type Topic = z.infer<typeof Topic>;

/** A request of `PROJECT_REQUESTS` or, with `asOperator`, of `OPERATOR_REQUESTS`. Its answer has `id` as its topic. */
export const ProjectRequest = z.object({
  id: z.string(),
  name: z.string(),
  args: z.unknown(),
  asOperator: z.boolean().optional(),
});
export type ProjectRequest = z.infer<typeof ProjectRequest>;

/** What a poll returns a list of. */
export const ServerRequest = z.union([Topic, ProjectRequest]);
export type ServerRequest = z.infer<typeof ServerRequest>;

export const topicOf = (request: ServerRequest): string => (typeof request === "string" ? request : request.id);

export const Failure = z.object({ code: z.enum(ErrorCode), message: z.string(), next: z.string().exactOptional() });
export type Failure = z.infer<typeof Failure>;

/** Every request after the login carries the secret key that the login returned. */
export const WithLoginKey = z.object({ key: z.string() });
export const Answer = WithLoginKey.extend({
  topic: z.string(),
  value: z.unknown().optional(),
  error: Failure.optional(),
});
export type Answer = z.infer<typeof Answer>;

/** The results of `cotal doctor` and of `cotal pending` (`members` and `queues`). */
export const OperatorReport = PendingAnswer.pick({ members: true, queues: true }).extend({
  findings: z.array(z.object({ check: z.string(), level: z.string(), message: z.string(), next: z.string() })),
  checked: z.array(z.string()),
  /** The checks that the user's permissions do not allow. */
  skipped: z.array(z.string()).optional(),
  requests: RequestHealth.optional(),
});
export type OperatorReport = z.infer<typeof OperatorReport>;
