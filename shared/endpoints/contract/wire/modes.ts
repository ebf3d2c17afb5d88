/**
 * A request's target is the actor that it acts on, and its mode says why the caller may do so (§13.2). Both follow the
 * command in the subject, as a "target block" such as `self` or `owner.<owner>`.
 *
 * Invariants
 * 1. A target block starts with one of seven reserved words. No owner token equals one, so the token after the command
 *    shows whether a request is targeted.
 * 2. The mode determines how many target tokens follow.
 * 3. In a grant, the only wildcard allowed in a target is the owner in `any` and `ledger` modes.
 */
import { badRequest } from "../../../core/contract/errors.ts";
import { form, writeToken } from "./forms.ts";

/** How the target of a command, the actor that it acts on, must relate to the caller. */
export const AuthzMode = {
  /** The target is the caller. */
  Self: "self",
  /** An actor of one owner. */
  Owner: "owner",
  /** Anyone's actor. The caller also needs the capability `any-target`. */
  Any: "any",
  /** An agent that the caller spawned, or a run that it started. The host verifies this on every call. */
  Child: "child",
  /** An actor of the caller's owner, if the ledger still allows the caller this command. It is read on every call. */
  Ledger: "ledger",
  /** One specific lifecycle, over which the caller was delegated authority through a handle. */
  Handle: "handle",
  /** One specific lifecycle, authorized by the caller's credential profile. */
  Exact: "exact",
} as const;
export type AuthzMode = (typeof AuthzMode)[keyof typeof AuthzMode];

const { Self, Owner, Any, Child, Ledger, Handle, Exact } = AuthzMode;

type OwnerMode = typeof Owner | typeof Any | typeof Child | typeof Ledger;
type LifecycleMode = typeof Handle | typeof Exact;

export type TargetBlock =
  | { readonly mode: typeof Self }
  | { readonly mode: OwnerMode; readonly owner: string }
  | { readonly mode: LifecycleMode; readonly owner: string; readonly actor: string; readonly uid: string };

// A form writes and parses a fixed sequence of subject tokens, validating each.
const OWNER = form("owner");
const LIFECYCLE = form("owner", "actor", "uid");

const TOKENS_AFTER_MODE: Readonly<Record<AuthzMode, 0 | 1 | 3>> = {
  [Self]: 0,
  [Owner]: 1,
  [Any]: 1,
  [Child]: 1,
  [Ledger]: 1,
  [Handle]: 3,
  [Exact]: 3,
};

function isAuthzMode(token: string | undefined): token is AuthzMode {
  return token !== undefined && Object.hasOwn(TOKENS_AFTER_MODE, token);
}

/** Whether the block names the target's owner, actor and UID. */
export function namesOneLifecycle(block: TargetBlock): block is Extract<TargetBlock, { mode: LifecycleMode }> {
  return TOKENS_AFTER_MODE[block.mode] === 3;
}

export function blockTokens(block: TargetBlock | undefined): string[] {
  if (block === undefined) return [];
  if (!isAuthzMode(block.mode)) throw badRequest("unknown target mode");
  if (block.mode === Self) return [block.mode];
  return [block.mode, ...(namesOneLifecycle(block) ? LIFECYCLE.write(block) : OWNER.write(block))];
}

const WILDCARD_OWNER_MODES: ReadonlySet<AuthzMode> = new Set([Any, Ledger]);

/** Like `blockTokens`, but for a grant, where the owner may be `*` (invariant 3). */
export function grantBlockTokens(block: TargetBlock | undefined): string[] {
  if (block === undefined || !WILDCARD_OWNER_MODES.has(block.mode) || !("owner" in block)) return blockTokens(block);
  return [block.mode, block.owner === "*" ? "*" : writeToken("owner", block.owner)];
}

/** Parses the optional target block after the command. Returns `undefined` if it is malformed. */
export function parseTargetBlock(
  tokens: readonly string[],
): { readonly target?: TargetBlock; readonly rest: readonly string[] } | undefined {
  const [mode] = tokens;
  if (!isAuthzMode(mode)) return { rest: tokens };
  const end = 1 + TOKENS_AFTER_MODE[mode];
  const target = readBlock(mode, tokens.slice(1, end));
  return target === undefined ? undefined : { target, rest: tokens.slice(end) };
}

function readBlock(mode: AuthzMode, tokens: readonly string[]): TargetBlock | undefined {
  switch (mode) {
    case Self:
      return { mode };
    case Handle:
    case Exact: {
      const lifecycle = LIFECYCLE.read(tokens);
      return lifecycle === undefined ? undefined : { mode, ...lifecycle };
    }
    case Owner:
    case Any:
    case Child:
    case Ledger: {
      const owner = OWNER.read(tokens);
      return owner === undefined ? undefined : { mode, ...owner };
    }
  }
}
