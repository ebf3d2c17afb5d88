/** The request count and duration metrics that every daemon exports. */
import type { Metrics } from "./metrics.ts";

export type Served = { readonly command: string; readonly result: string; readonly milliseconds: number };

export function countServed(metrics: Metrics): (space: string, served: Served) => void {
  const requests = metrics.counter({
    name: `${metrics.prefix}requests_total`,
    help: "Requests answered, by command and result.",
    labels: ["space", "command", "result"],
  });
  const seconds = metrics.histogram({
    name: `${metrics.prefix}request_duration_seconds`,
    help: "Time from receiving a request to sending its reply.",
    labels: ["space", "command"],
  });
  return (space, { command, result, milliseconds }) => {
    requests.inc({ space, command, result });
    seconds.observe({ space, command }, milliseconds / 1000);
  };
}
