/** Runs the provisioner's checks for `cotal doctor`. Each finding includes a next step. */
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { type Drift, streamState, verifyConsumer, verifyStreams } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../../shared/core/broker/streams/resources.ts";
import { protocolFindings } from "../../../shared/spaces/protocol-findings.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { registryPage } from "../../../shared/endpoints/server/registry.ts";
import type { SpaceContext } from "../context.ts";
import { backlogs } from "./backlogs.ts";
import { disk } from "./disk.ts";
import { endpointGates } from "./endpoint-gates.ts";
import { MAX_FINDINGS, differs, warning } from "../finding.ts";
import { goals } from "./goals.ts";
import { groups } from "./groups.ts";
import { lifecycles } from "./lifecycles.ts";
import { queues } from "./queues.ts";
import { replicaFindings } from "./replicas.ts";
import { rollbacks } from "./rollbacks.ts";
import { pools } from "./pools.ts";
import { recordWriterConsumer } from "../endpoints/consumers.ts";
import type { CheckpointStore } from "../checkpoints/store.ts";
import { createWaitingList } from "../checkpoints/waiting.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { readWorkLimits } from "../../../shared/daemon/retention.ts";
import { describeLoss } from "../../../shared/spaces/stream-record.ts";

/** With more skew, the timestamps in a conversation can appear out of order. */
const MAX_SKEW_MS = 2000;

const CHECKED = [
  "store shapes",
  "durables and gates of active lifecycles",
  "gates of serving instances",
  "member groups",
  "role queues",
  "members' backlogs",
  "goals",
  "stream rollbacks",
  "stream replicas",
  "record writer",
  "timers",
  "protocol of what serves",
  "disk",
  "retention",
  "clock",
];

export async function check(context: SpaceContext) {
  const replicas = await replicaFindings(context);
  // Other checks would time out on a stream without a leader, and hide the cause.
  if (replicas.some(({ level }) => level === "error"))
    return { findings: replicas, clockSkewMs: 0, checked: ["stream replicas"] };
  const specs = spaceStreams(context.space, { replicas: context.settings.replicas });
  const drift = await verifyStreams(context.store, specs);
  // The other checks need the streams.
  if (drift.some(isMissing))
    return { findings: shapeFindings(context.space, drift), clockSkewMs: 0, checked: ["store shapes"] };
  const clockSkewMs = await clockSkew(context);
  const brokerNow = (): number => context.now() + clockSkewMs;
  const results = await Promise.all([
    recordWriter(context),
    overdueTimers(context),
    lifecycles(context, brokerNow()),
    groups(context, brokerNow),
    queues(context, brokerNow()),
    backlogs(context),
    goals(context),
    pools(context),
    rollbacks(context, brokerNow()),
    foreignProtocols(context),
    endpointGates(context.registration, brokerNow()),
    disk(context),
    retention(context),
  ]);
  const findings = [...shapeFindings(context.space, drift), ...results.flat(), ...replicas, ...clock(clockSkewMs)];
  return { findings: findings.slice(0, MAX_FINDINGS), clockSkewMs, checked: CHECKED };
}

function clock(skewMs: number): Finding[] {
  if (Math.abs(skewMs) <= MAX_SKEW_MS) return [];
  const message = `the broker and provisioner clocks differ by ${Math.round(skewMs)} ms`;
  return [warning("clock", message, "synchronise both machines with NTP")];
}

const isMissing = ({ field }: Drift): boolean => field === "stream";

/** The missing streams share one finding, because they usually have one cause, such as an emptied store. */
function shapeFindings(space: string, drift: readonly Drift[]): Finding[] {
  const lost = drift.filter(isMissing).map(({ stream }) => stream);
  const changed = drift.filter((each) => !isMissing(each)).map(driftFinding);
  if (lost.length === 0) return changed;
  return [{ check: "store shape", level: "error", ...describeLoss(space, lost) }, ...changed];
}

function driftFinding(drift: Drift): Finding {
  const { stream } = drift;
  return {
    check: "store shape",
    level: "error",
    message: differs(stream, drift),
    next: "stop the daemons, revert the setting with nats stream edit as a store account user, and start them again",
  };
}

/** Page size for reading the registry. */
const REGISTRY_BYTES = 400_000;

/** Checks the consumer from which `record-writer.ts` reads status reports. Without it, endpoint statuses go stale. */
async function recordWriter({ store, space }: SpaceContext): Promise<Finding[]> {
  const spec = recordWriterConsumer(space);
  const drift = await verifyConsumer(store, spec);
  return drift.map((difference) => ({
    check: "record writer",
    level: "error",
    message:
      difference.field === "consumer"
        ? `${spec.name} in ${spec.stream} is missing, so status reports are not recorded`
        : differs(`${spec.name} in ${spec.stream}`, difference),
    next: "if it exists, delete it with nats consumer rm as a store account user; the provisioner recreates it",
  }));
}

/** Finds endpoints on another discovery protocol version, which clients of this version reject (§11). */
async function foreignProtocols(context: SpaceContext): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const page of eachPage(({ cursor }) => registryPage(context, cursor, REGISTRY_BYTES))) {
    findings.push(...protocolFindings(page.endpoints));
    if (findings.length >= MAX_FINDINGS) break;
  }
  return findings;
}

/** The broker's clock minus ours, in milliseconds, corrected for the round trip. */
async function clockSkew({ store, names, now }: SpaceContext): Promise<number> {
  const requestedAt = now();
  const { atMs } = await streamState(store, names.chat);
  return atMs - (requestedAt + now()) / 2;
}

const MAX_LATE_MS = 60_000;

/** Finds checkpoints that are still waiting long after their deadline. */
export async function overdueTimers(context: CheckpointStore): Promise<Finding[]> {
  const waiting = await createWaitingList(context).refresh();
  const overdue = waiting.filter(({ deadline }) => context.now() - deadline > MAX_LATE_MS);
  if (overdue.length === 0) return [];
  const message = `${overdue.length} of ${waiting.length} waiting checkpoints are over a minute past their deadline`;
  return [warning("timers", message, "read the provisioner's log; right after an outage, check again in a minute")];
}

const MB = 1e6;
/** About 1,000 workflow runs with an agent each. */
const NOTICEABLE_BYTES = 10 * MB;

/** Suggests a retention once finished work takes up a noticeable amount of space. */
async function retention({ store, space, names }: SpaceContext): Promise<Finding[]> {
  if ((await readWorkLimits(store, space)).retentionSeconds !== null) return [];
  const streams = [names.epf, names.wfj, bucketStream(names.bucket.workflow)];
  const states = await Promise.all(streams.map((stream) => streamState(store, stream)));
  const bytes = states.reduce((sum, state) => sum + state.bytes, 0);
  if (bytes < NOTICEABLE_BYTES) return [];
  const message = `runs and results take ${Math.round(bytes / MB)} MB, and the space has no retention that removes finished work`;
  return [warning("retention", message, "set one, for example with cotal limits set work --age 30d")];
}
