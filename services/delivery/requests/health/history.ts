/**
 * Holds what the health figures need of each open request, and of the latest results.
 *
 * Invariants
 * 1. Everything comes from stored rows, so every process has the same figures, also after a restart.
 * 2. Recipients that callers invent cannot take the room of those that have worked on a request.
 */
import { canonicalJson } from "../../../../shared/core/contract/canonical.ts";
import { parseDotForm } from "../../../../shared/core/contract/principals.ts";
import { PERSON_ACTOR } from "../../../../shared/identity/contract/people.ts";
import { HEALTH_LIMITS, type HealthSubject } from "../../../../shared/requests/contract/health.ts";
import type { RequestTarget } from "../../../../shared/requests/contract/requests.ts";
import type { RequestUsage } from "../../../../shared/requests/contract/usage.ts";
import type { A2aTaskRow, RequestRow } from "../../../../shared/requests/rows.ts";
import { hasStarted, isAnswered, isDelivered, phaseOf } from "../state.ts";
import { sumUsage } from "../../../../shared/requests/sum-usage.ts";

const MAX_SUBJECTS = 2000;
/** Once there are this many subjects, a recipient is added only if it has worked on the request. */
const MAX_UNPROVEN_SUBJECTS = 200;
const OTHER: HealthSubject = { kind: "other", name: "" };

export type OpenRequest = Pick<RequestRow, "to" | "publication" | "createdAt"> & {
  readonly state: "waiting" | "working";
  /** Since when it has waited for an agent, or has shown no progress. Undefined if it waits for a person or a child. */
  readonly idleSince: number | undefined;
  /** Whether it waits for its caller's turn. */
  readonly isHeld: boolean;
};

export type Result = {
  readonly at: number;
  readonly isFailed: boolean;
  /** It has failed by being cancelled, while no agent of its role could take it. */
  readonly wasUnserved?: boolean | undefined;
  readonly queueMs: number | undefined;
  readonly answerMs: number | undefined;
  readonly costs: RequestUsage["costs"];
};

type OpenEntry = OpenRequest &
  Pick<RequestRow, "messageId" | "expiresAt"> & {
    readonly thread: string;
    readonly isRouted: boolean;
    /** The id of its parent's message. */
    readonly parent: string | undefined;
  };
type SubjectResults = { readonly subject: HealthSubject; readonly byKey: Map<string, Result> };

export const subjectKey = ({ kind, name }: HealthSubject): string => `${kind} ${name}`;

const recipientOf = (to: RequestTarget): HealthSubject =>
  "role" in to ? { kind: "role", name: to.role } : { kind: "agent", name: to.agent };

/** A request counts for its recipient, and also for the publication through which it came. */
export const subjectsOf = ({ to, publication }: Pick<RequestRow, "to" | "publication">): HealthSubject[] =>
  publication === undefined ? [recipientOf(to)] : [recipientOf(to), { kind: "publication", name: publication }];

/** Returns undefined unless the request was answered. */
export const answerMsOf = (row: RequestRow): number | undefined =>
  row.end !== undefined && isAnswered(row) ? Math.max(0, row.end.at - row.createdAt) : undefined;

export const queueMsOf = ({ startedAt, createdAt }: RequestRow): number | undefined =>
  startedAt === undefined ? undefined : Math.max(0, startedAt - createdAt);

export class RequestHistory {
  readonly #open = new Map<string, OpenEntry>();
  readonly #results = new Map<string, SubjectResults>();

  /** `row` is undefined if it has been removed. */
  addRequest(key: string, row: RequestRow | undefined, now: number): void {
    this.#open.delete(key);
    // Work that was handed over needs no answer, so it is neither stuck without one, nor fails when it expires.
    if (row === undefined || isDelivered(row)) return;
    if (row.end === undefined) return void this.#open.set(key, openEntryOf(row));
    const { state, at, wasUnserved } = row.end;
    if ((state === "cancelled" && wasUnserved !== true) || isOld(at, now)) return;
    const answerMs = answerMsOf(row);
    const { costs } = sumUsage([row]);
    const result = { at, isFailed: answerMs === undefined, wasUnserved, queueMs: queueMsOf(row), answerMs, costs };
    for (const subject of subjectsOf(row))
      this.#addResult(subject, key, result, subject.kind === "publication" || hasStarted(row));
  }

  /** The task of a published workflow has a run instead of requests. */
  addTask(key: string, { task: { work, end, publication, lastMessageAt } }: A2aTaskRow, now: number): void {
    if (!("runId" in work) || end === undefined || end.state === "cancelled" || isOld(end.at, now)) return;
    const isFailed = end.state === "failed";
    const answerMs = isFailed ? undefined : Math.max(0, end.at - lastMessageAt);
    const result = { at: end.at, isFailed, queueMs: undefined, answerMs, costs: [] };
    this.#addResult({ kind: "publication", name: publication }, key, result, true);
  }

  /** Leaves out a request that waits for an earlier one of its thread, which says nothing about its recipient. */
  openRequests(): OpenRequest[] {
    const threads = new Set<string>();
    const parents = new Set(Array.from(this.#open.values(), ({ parent }) => parent));
    const waitsForChild = ({ state, messageId }: OpenEntry): boolean => state === "working" && parents.has(messageId);
    return [...this.#open.values()]
      .map((entry) => (waitsForChild(entry) ? { ...entry, idleSince: undefined } : entry))
      .toSorted((a, b) => a.createdAt - b.createdAt)
      .filter(({ thread, isRouted }) => {
        const isFirst = !threads.has(thread);
        threads.add(thread);
        return isFirst || isRouted;
      });
  }

  /** Each subject's results, the newest first. */
  results(): { readonly subject: HealthSubject; readonly results: Result[] }[] {
    return Array.from(this.#results.values(), ({ subject, byKey }) => ({
      subject,
      results: [...byKey.values()].toSorted((a, b) => b.at - a.at).slice(0, HEALTH_LIMITS.results),
    }));
  }

  removeOld(now: number): void {
    for (const [key, { expiresAt }] of this.#open) if (isOld(expiresAt, now)) this.#open.delete(key);
    for (const [name, { byKey }] of this.#results) {
      for (const [key, { at }] of byKey) if (isOld(at, now)) byKey.delete(key);
      if (byKey.size === 0) this.#results.delete(name);
    }
  }

  #addResult(wanted: HealthSubject, key: string, result: Result, isProven: boolean): void {
    const hasRoom = this.#results.size < (isProven ? MAX_SUBJECTS : MAX_UNPROVEN_SUBJECTS);
    const subject = hasRoom || this.#results.has(subjectKey(wanted)) ? wanted : OTHER;
    const { byKey } = this.#results.get(subjectKey(subject)) ?? { byKey: new Map<string, Result>() };
    this.#results.set(subjectKey(subject), { subject, byKey });
    byKey.set(key, result);
    // Removing many at once saves a sort for each result.
    if (byKey.size < 2 * HEALTH_LIMITS.results) return;
    const newestFirst = [...byKey].toSorted(([, a], [, b]) => b.at - a.at);
    for (const [oldKey] of newestFirst.slice(HEALTH_LIMITS.results)) byKey.delete(oldKey);
  }
}

const isOld = (at: number, now: number): boolean => now - at > HEALTH_LIMITS.windowMs;

function openEntryOf(row: RequestRow): OpenEntry {
  const { id, sender, to, publication, createdAt, expiresAt, messageId, ancestors } = row;
  const phase = phaseOf(row);
  const isWorking = phase === "working";
  const waitingSince = row.stoppedAt ?? row.dueAt ?? createdAt;
  const isForPerson = "agent" in to && parseDotForm(to.agent)?.actor === PERSON_ACTOR;
  return {
    messageId,
    parent: ancestors?.at(-1)?.messageId,
    idleSince: isForPerson ? undefined : isWorking ? (row.activeAt ?? row.startedAt) : waitingSince,
    isHeld: phase === "held",
    to,
    publication,
    createdAt,
    expiresAt,
    state: isWorking ? "working" : "waiting",
    // The follow-ups of a request without a thread have its id as their thread.
    thread: canonicalJson([sender.owner, sender.actor, to, row.thread ?? id]),
    isRouted: phase !== "new" && phase !== "held",
  };
}
