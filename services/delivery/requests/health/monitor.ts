/** Follows the rows from which the health of roles, agents and publications is known, and reports it. */
import pLimit from "p-limit";
import type { z } from "zod";
import type { Publication } from "../../../../shared/a2a/contract/publications.ts";
import { PUBLICATION_ROWS, PublicationRow } from "../../../../shared/a2a/rows.ts";
import { type Bucket, bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import type { RowPageRequest } from "../../../../shared/core/broker/storage/rows.ts";
import { AclRow } from "../../../../shared/identity/rows/ledger.ts";
import { HEALTH_LIMITS, type RequestHealth, type SubjectHealth } from "../../../../shared/requests/contract/health.ts";
import { A2aTaskRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import type { CursorStore } from "../cursors.ts";
import { exists } from "../lifecycles.ts";
import { holdersOf } from "../presence.ts";
import { RowFollower } from "../row-follower.ts";
import type { RowObserver } from "../sweep.ts";
import { assess, reportOf } from "./assess.ts";
import { RequestHistory } from "./history.ts";
import { isCallOf } from "./publications.ts";
import type { HealthThresholds } from "./thresholds.ts";

const ACL_ROWS = { filter: "*.*.*", limit: 64 };

export type HealthMonitor = RowObserver & {
  /** Call it once `onRow` has had all changes. */
  readonly report: () => Promise<RequestHealth>;
};

export function monitorHealth(
  context: RequestContext,
  store: CursorStore,
  thresholds: HealthThresholds,
): HealthMonitor {
  const { telemetry, isOpen } = context;
  const records = bucketOf(context, "records");
  const history = new RequestHistory();
  const publications = new Map<string, Publication | undefined>();
  const oneAtATime = pLimit(1);

  const readRoles = follow(bucketOf(context, "acl"), ACL_ROWS, AclRow, (_key, { role }) => {
    if (role !== undefined) telemetry.onRole(role);
  });
  const readPublications = follow(records, PUBLICATION_ROWS, PublicationRow, (_key, { name, publication }) => {
    publications.set(name, publication);
    if (publication !== undefined) telemetry.onPublication(publication);
  });
  const tasks = new RowFollower(store, {
    kind: "a2atask",
    schema: A2aTaskRow,
    onRow: (key, { value: row }) => {
      if (isCallOf(publications.get(row.task.publication), row.sender, "workflow"))
        history.addTask(key, row, Date.now());
    },
    // The caller has chosen the end's time.
    neededUntil: ({ task: { work, end } }) =>
      "runId" in work && end !== undefined ? Math.min(end.at, Date.now()) + HEALTH_LIMITS.windowMs : 0,
  });
  const readTasks = async (): Promise<void> => {
    await tasks.read();
    await tasks.save().catch(telemetry.onError);
  };
  const assessNow = async (): Promise<SubjectHealth[]> => {
    // An open space has neither a ledger nor publications.
    if (!isOpen) {
      await Promise.all([readRoles(), readPublications()]);
      if ([...publications.values()].some((each) => each !== undefined && "start" in each.to)) await readTasks();
    }
    const subjects = assess(history, thresholds, Date.now());
    telemetry.onAssessed(subjects, history.openRequests());
    return subjects;
  };
  return {
    onRow: (key, row) => history.addRequest(key, row, Date.now()),
    onCaughtUp: async () => {
      await oneAtATime(assessNow);
    },
    report: async () => {
      const report = reportOf(await oneAtATime(assessNow));
      return { ...report, subjects: await Promise.all(report.subjects.map((each) => markIfMissing(context, each))) };
    },
  };
}

async function markIfMissing(context: RequestContext, subject: SubjectHealth): Promise<SubjectHealth> {
  const { kind, name } = subject;
  if (context.isOpen) return subject;
  if (kind === "agent" && !(await exists(context, name))) return { ...subject, isRetired: true };
  if (kind === "role" && (await holdersOf(context, name)).length === 0) return { ...subject, hasNoHolder: true };
  return subject;
}

/** Returns a function that passes on the rows that have changed since its last call. */
function follow<T>(
  bucket: Bucket,
  rows: RowPageRequest,
  schema: z.ZodType<T>,
  onRow: (key: string, row: T) => void,
): () => Promise<void> {
  let cursor = 1;
  return async () => {
    for await (const { key, value, revision } of bucket.scan(schema, { ...rows, cursor })) {
      onRow(key, value);
      cursor = revision + 1;
    }
  };
}
