/** Compares a handle with its parent, and computes what a handle allows given its issuer's capabilities (§13.6). */
import { containsCapability } from "../../endpoints/contract/wire/capabilities.ts";
import { AuthzMode, type TargetBlock, blockTokens } from "../../endpoints/contract/wire/modes.ts";
import type { GovernRow } from "../../endpoints/rows/instances.ts";
import type { Handle, HandleCommand, HandleGrant } from "./handles.ts";

export type LentCommand = {
  readonly endpoint: string;
  readonly instanceId?: string | undefined;
  readonly command: string;
  readonly target?: TargetBlock | undefined;
  /** Whether the command's class is `journal`, so that it is submitted instead of called. */
  readonly journal: boolean;
  /** The capability that the command requires. */
  readonly capability: string;
};

export type Rights = {
  readonly commands: LentCommand[];
  /** The records and events that may be read. `subtree` is a dotted prefix, such as `record.build`. */
  readonly reads: { readonly endpoint: string; readonly subtree: string }[];
  /** For each part of the handle that allows nothing, the reason. */
  readonly withheld: string[];
};

export type RootIssuer = { readonly owner: string; readonly capabilities: readonly string[] };
type Registered = GovernRow["commands"][number];

function targetOf(command: HandleCommand): TargetBlock | undefined {
  if (!("targetOwner" in command)) return undefined;
  const owner = command.targetOwner;
  return "targetActor" in command
    ? { mode: AuthzMode.Handle, owner, actor: command.targetActor, uid: command.targetLifecycleUid }
    : { mode: command.authz ?? AuthzMode.Owner, owner };
}

const isSameTarget = (a: TargetBlock | undefined, b: TargetBlock | undefined): boolean =>
  blockTokens(a).join(".") === blockTokens(b).join(".");

export const isInSubtree = (subtree: string, path: string): boolean => `${path}.`.startsWith(`${subtree}.`);

/** Describes the first thing that `child` allows and `parent` does not. */
export function excessOverParent(parent: Handle, child: Handle): string | undefined {
  if (child.exp > parent.exp) return "a later expiry";
  if ((child.nbf ?? child.iat) < (parent.nbf ?? parent.iat)) return "an earlier start";
  if (child.sturdy && !parent.sturdy) return "use after a restart";
  return child.grants.map((grant) => excessOf(grant, parent.grants)).find((excess) => excess !== undefined);
}

/**
 * Describes the first thing that a grant allows and the `outer` grants do not. Targets must be equal: `self` is not
 * narrower than `owner` here, because the next holder may have another owner.
 */
function excessOf(
  { endpoint, instanceId, commands, reads = [] }: HandleGrant,
  outer: readonly HandleGrant[],
): string | undefined {
  const covering = outer.filter(
    (grant) => grant.endpoint === endpoint && (grant.instanceId ?? instanceId) === instanceId,
  );
  const allowed = covering.flatMap((grant) => grant.commands);
  const command = commands.find(
    (inner) => !allowed.some((each) => each.name === inner.name && isSameTarget(targetOf(each), targetOf(inner))),
  );
  if (command !== undefined) return `this use of ${endpoint} ${command.name}`;
  const read = reads.find(
    (path) => !covering.some((grant) => grant.reads?.some((subtree) => isInSubtree(subtree, path))),
  );
  return read && `reading ${read} of ${endpoint}`;
}

/** Intersects grants with what the root handle's issuer may do. `registered` has each endpoint's commands. */
export function effectiveRights(
  grants: readonly HandleGrant[],
  issuer: RootIssuer,
  registered: ReadonlyMap<string, readonly Registered[]>,
): Rights {
  const rights: Rights = { commands: [], reads: [], withheld: [] };
  for (const grant of grants) {
    const { endpoint } = grant;
    for (const command of grant.commands) {
      const declared = registered.get(endpoint)?.find((each) => each.command === command.name);
      const result =
        declared === undefined ? "no such command is registered" : lendCommand(grant, command, declared, issuer);
      if (typeof result === "string") rights.withheld.push(`${endpoint} ${command.name}: ${result}`);
      else rights.commands.push(result);
    }
    for (const subtree of grant.reads ?? []) {
      // The record kind or event name: `build` in `record.build.42`, and empty for `record`.
      const [, name = ""] = subtree.split(".");
      if (hasCapability(issuer, endpoint) || hasCapability(issuer, `${endpoint}:${name}`))
        rights.reads.push({ endpoint, subtree });
      else rights.withheld.push(`${endpoint} ${subtree}: the issuer may not read it`);
    }
  }
  return rights;
}

const hasCapability = ({ capabilities }: RootIssuer, needed: string): boolean =>
  capabilities.some((held) => containsCapability(held, needed));

/** Returns the reason if the command cannot be lent. */
function lendCommand(
  { endpoint, instanceId }: HandleGrant,
  command: HandleCommand,
  declared: Registered,
  issuer: RootIssuer,
): LentCommand | string {
  const { modes = [], journal = false } = declared;
  const capability = declared.capability === undefined ? endpoint : `${endpoint}:${declared.capability}`;
  if (!hasCapability(issuer, capability)) return `the issuer lacks the capability ${capability}`;
  if (journal && instanceId !== undefined) return "a submitted command cannot be limited to one instance";
  const target = targetOf(command) ?? (modes.length > 0 ? { mode: AuthzMode.Self } : undefined);
  if (target !== undefined && !modes.includes(target.mode)) return `it does not accept the target mode ${target.mode}`;
  if (target !== undefined && target.mode !== AuthzMode.Self) {
    // The issuer can lend only the modes that a capability gives it, for actors of its own owner. With the mode `owner`,
    // it may also lend the command for one of those actors (`handle` mode).
    const isModeAllowed = target.mode !== AuthzMode.Handle || modes.includes(AuthzMode.Owner);
    if (!isModeAllowed || target.owner !== issuer.owner) return "the issuer may not act on this target";
  }
  return { endpoint, instanceId, command: command.name, target, journal, capability };
}
