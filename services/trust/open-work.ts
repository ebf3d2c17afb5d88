/**
 * Lists a space's open work. It reads the store as a backup does, so the daemons need not serve the space.
 *
 * Invariant: a row that cannot be parsed counts as open work.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { NameRow } from "../../shared/agents/rows.ts";
import { goalLines } from "../../shared/backup/goals.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { approvalId } from "../../shared/checkpoints/client/approvals.ts";
import { CheckpointStatus, PrunedCheckpoint } from "../../shared/checkpoints/rows.ts";
import { isPruned } from "../../shared/core/broker/storage/stored-headers.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { EndpointName, endpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { RegistrationSpec } from "../../shared/endpoints/rows/instances.ts";
import { recordFilter } from "../../shared/endpoints/rows/record-kinds.ts";
import { AuthorityRow, isInForce } from "../../shared/identity/rows/authorities.ts";
import { SERVICE_FAMILY } from "../../shared/user-services/rows.ts";
import { type OpenWork, openWorkOf } from "../../shared/spaces/contract/open-work.ts";
import { PrunedRow, RunRow, ScheduleRow, workflowKey } from "../../shared/workflows/rows/runs.ts";

const BUILT_IN_ENDPOINTS: readonly string[] = Object.values(EndpointName);
const StoredSchedule = ScheduleRow.or(z.object({ deleted: z.literal(true) }));

export async function readOpenWork(nc: NatsConnection, space: string): Promise<OpenWork[]> {
  const { bucket, srv: servingStream } = spaceNames(space);
  /** `nameIfOpen` returns undefined for a row whose work is over. */
  const openRows = async <Row>(
    inBucket: string,
    filter: string,
    schema: z.ZodType<Row>,
    nameIfOpen: (row: Row, key: string) => string | undefined,
  ): Promise<string[]> => {
    const names: string[] = [];
    for await (const { subject, headers, data } of currentRows(nc, inBucket, filter)) {
      if (isPruned(headers)) continue;
      const key = kvKeyOf(inBucket, subject) ?? subject;
      const row = schema.safeParse(parseJson(data));
      const name = row.success ? nameIfOpen(row.data, key) : key;
      if (name !== undefined) names.push(name);
    }
    return names;
  };
  const authorities = (isService: boolean): Promise<string[]> =>
    openRows(bucket.records, recordFilter("authority"), AuthorityRow, (row) => {
      const isOpen = isInForce(row, Date.now()) || row.state === "revoking";
      if (!isOpen || isService !== (row.family === SERVICE_FAMILY)) return undefined;
      return isService ? row.endpoint : row.name;
    });

  const agents = await openRows(bucket.records, recordFilter("epname"), NameRow, ({ state, name }) =>
    state === "released" ? undefined : name,
  );
  const runs = await openRows(bucket.workflow, workflowKey.states, RunRow.or(PrunedRow), (row) =>
    "runId" in row && row.cleanedUp !== true ? `${row.runId} (${row.name})` : undefined,
  );
  const schedules = await openRows(bucket.workflow, workflowKey.schedulesOf("*"), StoredSchedule, (row) =>
    "schedule" in row ? row.schedule : undefined,
  );
  const checkpointRow = CheckpointStatus.or(PrunedCheckpoint);
  const approvals = await openRows(bucket.records, recordFilter("cp", "status"), checkpointRow, (row, key) =>
    "state" in row && row.state === "waiting" ? approvalIdOf(key) : undefined,
  );
  const endpoints = await openRows(bucket.records, recordFilter("svc", "spec"), RegistrationSpec, ({ endpoint }) =>
    BUILT_IN_ENDPOINTS.includes(endpoint) ? undefined : endpoint,
  );
  const hasHttpServices = (await streamState(nc, servingStream)).lastSeq > 0;
  const services = new Set([...endpoints, ...(await authorities(true)), ...(hasHttpServices ? ["cotal serving"] : [])]);
  return [
    ...openWorkOf("agent", agents),
    ...openWorkOf("run", runs),
    ...openWorkOf("schedule", schedules),
    ...openWorkOf("approval", approvals),
    ...openWorkOf("action", await openActions(nc, space)),
    ...openWorkOf("service", [...services]),
    ...openWorkOf("manager", await authorities(false)),
  ];
}

/** The id that `cotal approvals` shows. The key is `cp.ENDPOINT.TOKEN.status`. */
function approvalIdOf(key: string): string {
  const [, endpoint = "", token = ""] = key.split(".");
  return approvalId({ endpoint: endpointName(endpoint), token });
}

/** Names the accepted actions and pool items that have no result yet. */
async function openActions(nc: NatsConnection, space: string): Promise<string[]> {
  const names: string[] = [];
  for await (const { decision, result, effect, work } of goalLines(nc, space)) {
    if (decision.decision === "accepted" && (result ?? effect ?? work) === undefined)
      names.push(`${decision.id} (${decision.request.op.command})`);
  }
  return names;
}
