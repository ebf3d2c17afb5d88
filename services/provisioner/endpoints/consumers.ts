/** The durable consumer of the record writer (§13.2). */
import { recordWriterDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { statusReportFilter } from "../../../shared/endpoints/contract/wire/status-rail.ts";
import { type ConsumerSpec, daemonDurable } from "../../../shared/core/broker/consumers/durables.ts";

/** Instances' status reports (`epr` stream), to be written to the registry. `max_ack_pending` 1 keeps them in order. */
export function recordWriterConsumer(space: string): ConsumerSpec {
  const name = recordWriterDurable(space, "svc");
  const spec = daemonDurable(spaceNames(space).epr, name, statusReportFilter(space));
  return { ...spec, config: { ...spec.config, max_ack_pending: 1 } };
}
