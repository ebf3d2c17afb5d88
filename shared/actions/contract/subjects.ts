/**
 * Subjects and consumer names for submissions and goals. Streams store submissions (`epj`), facts (`epf`) and events
 * (`epe`); see `../../endpoints/contract/wire/data-subjects.ts`. This file adds two kinds of subject that no stream captures:
 * - `epn.<endpoint>.<caller>.<id>`: a notice, which tells a caller that its decision or result has been stored.
 * - `epx.<endpoint>.<instanceId>.<epoch>.…`: messages between the provisioner and an instance that executes goals.
 */
import { kvKey } from "../../core/contract/broker-subjects.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { ROOT, spaceToken } from "../../core/contract/subjects.ts";
import { type Values, form, splitSubject, writeToken } from "../../endpoints/contract/wire/forms.ts";
import { type TargetBlock, grantBlockTokens } from "../../endpoints/contract/wire/modes.ts";
import { endpointName, endpointToken, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { Rail, railPrefix } from "../../endpoints/contract/wire/rails.ts";
import { type FactTopic, factTopic } from "../../endpoints/contract/wire/topics.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import type { Caller } from "../../core/contract/principals.ts";

export type Submitter = Values<"owner" | "actor" | "uid">;
/** Identifies a submission. Ids are scoped to one caller's lifecycle and one endpoint. */
export type SubmissionRef = Submitter & Values<"endpoint" | "id">;
export type GoalRef = Submitter & Values<"endpoint" | "goalId">;
export type Executor = Values<"endpoint" | "instanceId" | "epoch">;

/** Reserved commands that the provisioner answers for every endpoint, so that they work while no instance runs. */
export const GoalCommand = { Cancel: "cancel", Resume: "resume" } as const;

const SUBMITTER = form("owner", "actor", "uid");
const SUBMISSION = form("endpoint", "owner", "actor", "uid", "id");
const GOAL = form("owner", "actor", "uid", "goalId");
const EXECUTOR = form("endpoint", "instanceId", "epoch");
const COMMAND = form("endpoint", "command");

const subject = (space: string, ...tokens: string[]): string => `${ROOT}.${spaceToken(space)}.${tokens.join(".")}`;

/** An omitted field matches anything. */
type Match = {
  readonly endpoint?: string | undefined;
  readonly submitter?: Submitter;
  readonly id?: string | undefined;
};
const matchEndpoint = ({ endpoint }: Match): string => (endpoint === undefined ? "*" : endpointToken(endpoint));
const matchSubmitter = ({ submitter }: Match): string => (submitter ? SUBMITTER.write(submitter).join(".") : "*.*.*");

export const submitterOf = ({ principal: { owner, actor }, uid }: Caller): Submitter => ({ owner, actor, uid });

export const submissionFilter = (space: string, endpoint: string): string =>
  subject(space, "epj", endpointToken(endpoint), ">");

export function submissionGrant(
  space: string,
  caller: Caller,
  to: Values<"endpoint" | "command"> & { readonly target?: TargetBlock | undefined },
): string {
  const from = SUBMITTER.write(submitterOf(caller));
  return subject(space, "epj", ...COMMAND.write(to), ...grantBlockTokens(to.target), ...from);
}

export const factSubject = (space: string, endpoint: string, topic: FactTopic): string =>
  subject(space, "epf", endpointToken(endpoint), factTopic(topic));

type Prefixes = Submitter & Readonly<Record<"space" | "endpoint" | "fact" | "caller" | "notice", string>>;
const MAX_CACHED_CALLERS = 1024;
const prefixesByUid = new Map<string, Prefixes>();

/** Caches each caller's last result: validating tokens is costly, and its subjects usually differ only in their id. */
function prefixesOf(space: string, { endpoint, owner, actor, uid }: Omit<SubmissionRef, "id">): Prefixes {
  const last = prefixesByUid.get(uid);
  const isSameCaller = last !== undefined && last.actor === actor && last.owner === owner;
  if (isSameCaller && last.endpoint === endpoint && last.space === space) return last;
  const [name, caller] = [endpointToken(endpoint), SUBMITTER.write({ owner, actor, uid }).join(".")];
  const [fact, notice] = [subject(space, "epf", name), subject(space, "epn", name, caller)];
  const prefixes = { space, endpoint, owner, actor, uid, fact, caller, notice };
  if (prefixesByUid.size >= MAX_CACHED_CALLERS) prefixesByUid.clear();
  prefixesByUid.set(uid, prefixes);
  return prefixes;
}

function callerFact(space: string, ref: Omit<SubmissionRef, "id">, family: FactTopic["family"], id: string): string {
  const { fact, caller } = prefixesOf(space, ref);
  return `${fact}.${family}.${caller}.${writeToken("id", id)}`;
}

/** A submission's decision (`dec`) and, if it is not an action, the fact that it has taken effect (`eff`). */
export const decisionSubject = (space: string, ref: SubmissionRef): string => callerFact(space, ref, "dec", ref.id);
export const effectSubject = (space: string, ref: SubmissionRef): string => callerFact(space, ref, "eff", ref.id);

/** The rejection of a submission that reuses an id for another request. It is published, but not stored. */
export const conflictSubject = (space: string, ref: SubmissionRef, sourceSeq: number): string =>
  `${decisionSubject(space, ref)}.${sourceSeq}`;

/** The fact that reserves a goal id for one submission. */
export const bindSubject = (space: string, goal: GoalRef): string =>
  `${callerFact(space, goal, "goal", goal.goalId)}.bind`;

export const resultSubject = (space: string, goal: GoalRef): string =>
  `${callerFact(space, goal, "goal", goal.goalId)}.result`;

export const goalStatusSubject = (space: string, goal: GoalRef): string =>
  kvKey(spaceNames(space).bucket.records, recordKey("goal", goal, "status"));

export function factFilter(space: string, family: FactTopic["family"], match: Match = {}): string {
  const id = match.id === undefined ? ">" : writeToken("id", match.id);
  return subject(
    space,
    "epf",
    matchEndpoint(match),
    family,
    ...(match.submitter ? [matchSubmitter(match), id] : [">"]),
  );
}

/** Match the facts that end one owner's actions, pool items and other journal commands. */
export const resultFilters = (space: string, owner: string): string[] =>
  [`goal.${owner}.*.*.*.result`, `wrk.*.${owner}.>`, `eff.${owner}.>`].map((topic) =>
    subject(space, "epf", "*", topic),
  );

/** Match the decisions and results of one submitter, or of all. */
export const ownFactFilters = (space: string, match: Pick<Match, "submitter"> = {}): string[] =>
  ["dec", "goal", "eff", "wrk.*"].map((family) => subject(space, "epf", "*", family, matchSubmitter(match), ">"));

/** Matches the events with which the provisioner reports that a goal waits. */
export const waitingEventFilter = (space: string): string => subject(space, "epe.*.*.*.goal.*.*.*.*.waiting");

export const ownStatusFilter = (space: string, submitter: Submitter): string =>
  kvKey(spaceNames(space).bucket.records, `goal.*.${matchSubmitter({ submitter })}.*.status`);

export function parseDecisionSubject(text: string): SubmissionRef | undefined {
  const [root, , category, endpoint = "", family, ...tokens] = splitSubject(text);
  return root === ROOT && category === "epf" && family === "dec" ? SUBMISSION.read([endpoint, ...tokens]) : undefined;
}

export const progressTopic = (goal: GoalRef): string => ["goal", ...GOAL.write(goal), "progress"].join(".");

/** Matches one goal's progress events from any instance. */
export const progressFilter = (space: string, goal: GoalRef): string =>
  subject(space, "epe", endpointToken(goal.endpoint), "*", "*", progressTopic(goal));

export const progressGrant = (space: string, submitter: Submitter, endpoint?: string): string =>
  subject(space, "epe", matchEndpoint({ endpoint }), "*", "*", "goal", ...SUBMITTER.write(submitter), ">");

export const noticeSubject = (space: string, submission: SubmissionRef): string =>
  `${prefixesOf(space, submission).notice}.${writeToken("id", submission.id)}`;

export const noticeFilter = (space: string, match: Match = {}): string =>
  subject(space, "epn", matchEndpoint(match), matchSubmitter(match), ">");

/** The instance sends on `request` and the provisioner on `signal`. Replies to both go to subjects under `reply`. */
export function executorSubjects(space: string, executor?: Executor) {
  const prefix = subject(space, "epx", ...(executor === undefined ? ["*", "*", "*"] : EXECUTOR.write(executor)));
  return { all: `${prefix}.>`, request: `${prefix}.request`, signal: `${prefix}.signal`, reply: `${prefix}.reply` };
}

/** Returns the sender, or `undefined` if the subject is malformed or the reply subject is not the sender's own. */
export function parseExecutorRequest(text: string, reply: string): Executor | undefined {
  const [root, , category, ...tokens] = splitSubject(text);
  if (root !== ROOT || category !== "epx" || tokens.pop() !== "request") return undefined;
  return reply.startsWith(`${text.slice(0, -"request".length)}reply.`) ? EXECUTOR.read(tokens) : undefined;
}

/** Matches each `GoalCommand` sent to any endpoint. */
export const goalCommandFilters = (space: string): string[] =>
  Object.values(Rail).flatMap((rail) =>
    Object.values(GoalCommand).map((command) => [...railPrefix(space, rail), "one", "*", command, ">"].join(".")),
  );

/** Matches a `spawn` that is sent to one manager instance. */
export const pinnedSpawnFilter = (space: string): string => subject(space, "ep.inst.manager.*.spawn.>");
export const spawnSubmissionFilter = (space: string): string => subject(space, "epj.manager.spawn.*.*.*");

/** Allows one provisioner process to reply in the name of any endpoint. */
export const goalCommandReplies = (space: string, instanceId: string, epoch: number): string[] =>
  Object.values(Rail).map((rail) => [...railPrefix(space, rail), "reply", "*", instanceId, epoch, ">"].join("."));

/** The queue group of the provisioners. */
export const JOURNAL_QUEUE = "journal";

export const canonicalizerDurable = (endpoint: string): string => `canon_${endpointToken(endpoint)}`;
export const effectsDurable = (endpoint: string): string => `eff_${endpointToken(endpoint)}`;

/** Reverses either of the two functions above. */
export function endpointOfDurable(durable: string): string | undefined {
  const name = endpointName(/^(?:canon|eff)_(.+)$/.exec(durable)?.[1] ?? "");
  return isEndpointName(name) ? name : undefined;
}
