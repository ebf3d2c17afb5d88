/**
 * The history of what an owner has let each caller call (§13.1). It is only a record: the caller policy decides access.
 *
 * Invariants
 * 1. The history follows the policy, and is compared with it before each change and at each read. So no grant is shown as
 *    active once it has ended, even after a crash. Only who made that change, and
 *    when, is then unknown.
 * 2. An ended grant never becomes active again.
 * 3. Ending a grant adds no entry, so it works at the limit. A new grant drops the oldest, which their numbers show.
 */
import { isCode, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import type { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import type { CallerGrant, GrantPage } from "../../../shared/user-services/contract/commands.ts";
import {
  CallerPolicyRow,
  GrantHistoryRow,
  type RecordedGrant,
  type ServiceChange,
  type ServiceGrant,
  grantHistoryFilter,
  isPassedOn,
} from "../../../shared/user-services/rows.ts";
import { type ServiceContext, activeUid, granteesOf, recordsOf, scanRows } from "./store.ts";

/** For one caller of one endpoint. */
const MAX_GRANTS = 32;
/** A page ends with the caller that reaches this number of grants. */
const PAGE_GRANTS = 96;
const ATTEMPTS = 16;

/** One caller of one endpoint. */
export type Access = { readonly endpoint: string; readonly grantee: LifecycleRef };

/** A change that has been stored in the policy. `before` and `after` are the grants of one endpoint. */
export type PolicyChange = {
  readonly before: readonly ServiceGrant[];
  readonly after: readonly ServiceGrant[];
  readonly change: ServiceChange;
  readonly cause?: "service-revoked";
};

type Terms = Pick<RecordedGrant, "owner" | "commands" | "passOn">;

function termsOf(grants: readonly ServiceGrant[]): Terms | undefined {
  if (grants[0] === undefined) return undefined;
  const commands = grants.map(({ command }) => command).toSorted();
  return { owner: grants[0].owner, commands, passOn: grants.some(isPassedOn) };
}

const haveSameTerms = (a: Terms | undefined, b: Terms | undefined): boolean =>
  a?.owner === b?.owner && a?.passOn === b?.passOn && a?.commands.join() === b?.commands.join();

/** Returns the same array if it already agrees with the policy. */
function withCurrent(recorded: readonly RecordedGrant[], current: Terms | undefined): readonly RecordedGrant[] {
  const last = recorded.at(-1);
  const active = last?.cause === undefined ? last : undefined;
  if (haveSameTerms(active, current)) return recorded;
  const cause = current === undefined ? "removed" : "replaced";
  const ended = recorded.map((grant): RecordedGrant => (grant === active ? { ...grant, cause } : grant));
  return current === undefined ? ended : [...ended, { number: (last?.number ?? 0) + 1, ...current }];
}

/** Adds who made a change, and when, to the grant that it ended and the one that it began. */
function withAuthor(recorded: readonly RecordedGrant[], { before, after, change, cause }: PolicyChange) {
  const [oldTerms, newTerms] = [termsOf(before), termsOf(after)];
  if (haveSameTerms(oldTerms, newTerms)) return recorded;
  const ended = recorded.findLast((grant) => grant.cause !== undefined && haveSameTerms(grant, oldTerms));
  const begun = recorded.findLast((grant) => haveSameTerms(grant, newTerms));
  return recorded.map((grant): RecordedGrant => {
    if (grant === ended && grant.ended === undefined) return { ...grant, ended: change, cause: cause ?? grant.cause };
    return grant === begun && grant.granted === undefined ? { ...grant, granted: change } : grant;
  });
}

/** Reads the history before the policy, so that a compare-and-set never replaces a newer state with an older one. */
async function readHistory(context: ServiceContext, { endpoint, grantee }: Access) {
  const records = recordsOf(context);
  const key = recordKey("servicegrants", { endpoint, uid: grantee.uid });
  const row = await records.read(key, GrantHistoryRow);
  const policy = await records.readIfValid(recordKey("servicepolicy", grantee), CallerPolicyRow);
  const current = termsOf(policy?.value.grants.filter((grant) => grant.endpoint === endpoint) ?? []);
  const stored = row?.value.grants ?? [];
  return { key, revision: row?.revision, stored, grants: withCurrent(stored, current) };
}

/** Call it before changing the policy, and again afterwards with that change. */
export async function updateHistory(context: ServiceContext, access: Access, made?: PolicyChange): Promise<void> {
  try {
    await retryOnConflict(ATTEMPTS, async () => {
      const { key, revision, stored, grants: current } = await readHistory(context, access);
      const grants = made === undefined ? current : withAuthor(current, made);
      if (grants === stored) return;
      const row: GrantHistoryRow = { ...access, grants: grants.slice(-MAX_GRANTS) };
      await recordsOf(context.state).put(key, row, { ifRevision: revision });
    });
  } catch (thrown) {
    // A damaged history must not prevent a revocation. `listGrants` reports it.
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
  }
}

/** Every lifecycle that has, or had, access to the endpoint, in the order of their UIDs. */
async function everyGrantee(context: ServiceContext, endpoint: string): Promise<LifecycleRef[]> {
  const found = new Map<string, LifecycleRef>();
  for await (const { grantee } of granteesOf(context, endpoint)) found.set(grantee.uid, grantee);
  // Only `grantee` is checked here, so that `readHistory` reports a row with damaged grants.
  for await (const { value } of scanRows(
    context,
    grantHistoryFilter(endpoint),
    GrantHistoryRow.pick({ grantee: true }),
  ))
    found.set(value.grantee.uid, value.grantee);
  return [...found.values()].toSorted((a, b) => (a.uid < b.uid ? -1 : 1));
}

type GrantQuery = {
  readonly endpoint: string;
  /** Leaves out what an earlier owner of the name has granted. The operator omits it. */
  readonly owner: string | undefined;
  readonly after?: string | undefined;
};

export async function listGrants(context: ServiceContext, { endpoint, owner, after }: GrantQuery): Promise<GrantPage> {
  const grantees = (await everyGrantee(context, endpoint)).filter(({ uid }) => after === undefined || uid > after);
  const page: CallerGrant[] = [];
  for (const grantee of grantees) {
    const { grants } = await readHistory(context, { endpoint, grantee });
    const isRetired = (await activeUid(context, grantee)) !== grantee.uid;
    for (const { owner: grantedAs, ...grant } of grants) {
      if (owner !== undefined && grantedAs !== owner) continue;
      const cause = grant.cause ?? (isRetired ? "caller-retired" : undefined);
      const state = cause === undefined ? "active" : "ended";
      page.push({ id: dotForm(grantee), uid: grantee.uid, ...grant, state, cause });
    }
    if (page.length >= PAGE_GRANTS) return { grants: page, after: grantee.uid };
  }
  return { grants: page };
}
