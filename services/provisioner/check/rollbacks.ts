/** Reports streams that lost their newest messages, as happens in a power cut. */
import { lastRollback } from "../../../shared/core/broker/storage/rollback.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { type SpaceStore, consumedStreams, staleConsumers } from "../rewind/plan.ts";
import { error, warning } from "../finding.ts";

const CHECK = "stream rollback";
/** How long a repaired rollback is reported. */
const REPORT_MS = 24 * 3_600_000;

export async function rollbacks(context: SpaceStore, brokerNow: number): Promise<Finding[]> {
  const findings = await Promise.all([
    recentFanoutRewind(context, brokerNow),
    recentConsumerRewind(context, brokerNow),
    ...consumedStreams(context).map((stream) => consumersAhead(context, stream)),
  ]);
  return findings.flat();
}

async function recentFanoutRewind({ store, space }: SpaceStore, brokerNow: number): Promise<Finding[]> {
  const rollback = await lastRollback(store, space);
  if (rollback === undefined || brokerNow - rollback.timeMs > REPORT_MS) return [];
  const { stream, to, timeMs } = rollback;
  return [
    warning(
      CHECK,
      `${stream} lost the messages after sequence ${to}; delivery resumed from there at ${new Date(timeMs).toISOString()}`,
      "repeat any posts, joins and permission changes made just before the broker stopped; this warning clears after 24 hours",
    ),
  ];
}

async function recentConsumerRewind({ store, space }: SpaceStore, brokerNow: number): Promise<Finding[]> {
  const rollback = await lastRollback(store, space, "provisioner");
  if (rollback === undefined || brokerNow - rollback.timeMs > REPORT_MS) return [];
  return [
    warning(
      CHECK,
      `${rollback.stream} lost its newest messages; its consumers were rewound at ${new Date(rollback.timeMs).toISOString()}`,
      "repeat any messages sent just before the broker stopped; this warning clears after 24 hours",
    ),
  ];
}

/** Reports consumers that have not been repaired: their position is among the messages that the stream lost. */
async function consumersAhead(context: SpaceStore, stream: string): Promise<Finding[]> {
  return (await staleConsumers(context, stream)).map(({ name, deliveredSeq }) =>
    error(
      CHECK,
      `${name} skips new messages: it is at sequence ${deliveredSeq}, which ${stream} has lost`,
      "the provisioner repairs this on nats-server 2.14 or newer; if the problem remains, check its log and restart it",
    ),
  );
}
