/**
 * Credential size limits and the broker settings they need (§13.9). Oversized credentials are rejected at mint time
 * because the broker silently drops a connection that exceeds its control line limit.
 */
import { type CotalError, ErrorCode, notExecuted } from "../core/contract/errors.ts";
import { keepStart } from "../core/contract/shorten.ts";
import type { AgentScope } from "./client-profiles.ts";
import { type Permissions, permissionsOf } from "./permissions.ts";
import { Account, type Row } from "../core/contract/permission-row.ts";
import { MAX_JWT_BYTES } from "../identity/keys/user-jwt.ts";
import { profileRows } from "./matrix.ts";

/**
 * Maximum total size of the subjects that a grant adds for its channels and for commands of user-defined endpoints.
 * Built-in permissions do not count, so a version that adds some still accepts every existing grant.
 */
export const MAX_GRANT_BYTES = 16 * 1024;

/** Minimum `max_control_line` of the broker, in bytes. */
export const REQUIRED_CONTROL_LINE = 65_536;

/** Minimum `max_payload` of the broker: 256 KiB plus a margin. */
export const REQUIRED_PAYLOAD = 262_144 + 16_384;

/**
 * Maximum broker authentication timeout. The connection checker waits longer than this before its final scan, so that
 * it cannot miss a login in progress. With TLS, the broker's default follows `tls.timeout`.
 */
export const MAX_LOGIN_SECONDS = 3;

/** The limits that a server reports. */
export type ServerLimits = {
  /** Bytes. */
  readonly maxControlLine: number;
  readonly maxPayload: number;
  /** The authentication timeout. */
  readonly loginSeconds: number;
};

/** Lists the settings that prevent minting on a server. `what` is the problem and `set` is the configuration fix. */
export function serverLimitProblems(limits: ServerLimits): readonly { readonly what: string; readonly set: string }[] {
  const checkMinimum = (name: string, found: number, needed: number) =>
    found >= needed
      ? []
      : [{ what: `${name} is ${found}, but must be at least ${needed}`, set: `${name} to ${needed} or more` }];
  const { maxControlLine, maxPayload, loginSeconds } = limits;
  return [
    ...checkMinimum("max_control_line", maxControlLine, REQUIRED_CONTROL_LINE),
    ...checkMinimum("max_payload", maxPayload, REQUIRED_PAYLOAD),
    ...(loginSeconds <= MAX_LOGIN_SECONDS
      ? []
      : [
          {
            what: `the authentication timeout is ${loginSeconds} s, but must be at most ${MAX_LOGIN_SECONDS} s`,
            set: "authorization { timeout: 2 }",
          },
        ]),
  ];
}

export function checkJwtSize(jwt: string, permissions: Permissions): void {
  const size = Buffer.byteLength(jwt);
  if (size <= MAX_JWT_BYTES) return;
  throw tooLarge("credential", size, MAX_JWT_BYTES, [...permissions.pub.allow, ...permissions.sub.allow]);
}

/** The error names the longest channel or command, since the caller can shorten those. */
export function checkGrantSize(scope: AgentScope): void {
  const { allowSubscribe, allowPublish, commands } = scope;
  const size = subjectBytes(scope) - subjectBytes({ ...scope, allowSubscribe: [], allowPublish: [], commands: [] });
  if (size <= MAX_GRANT_BYTES) return;
  const commandNames = commands.map(({ endpoint, command }) => `${endpoint} ${command}`);
  throw tooLarge("grant", size, MAX_GRANT_BYTES, [...allowSubscribe, ...allowPublish, ...commandNames]);
}

export const withoutRecent = (rows: readonly Row[]): Row[] => rows.filter(({ isRecent }) => isRecent !== true);
export const withoutExtras = (rows: readonly Row[]): Row[] => rows.filter(({ isExtra }) => isExtra !== true);

function subjectBytes(scope: AgentScope): number {
  const { pub, sub } = permissionsOf(withoutExtras(profileRows("agent", scope)), Account.Front);
  return Buffer.byteLength([...pub.allow, ...sub.allow, ...sub.deny].join(""));
}

function tooLarge(what: string, size: number, limit: number, entries: readonly string[]): CotalError {
  const longest = entries.reduce((a, b) => (b.length > a.length ? b : a), "");
  const excerpt = keepStart(longest, 120, "…");
  return notExecuted(
    ErrorCode.ResourceExhausted,
    `the ${what} would take ${size} bytes, over the limit of ${limit}; ` +
      `it lists ${entries.length} entries, the longest has ${longest.length} characters: ${excerpt}`,
    "use fewer or shorter channel names, a pattern such as team.>, or fewer capabilities",
  );
}
