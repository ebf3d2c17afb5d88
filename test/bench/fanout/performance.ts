/**
 * Updates the fan-out tables in docs/performance.md. Usage: `node test/bench/fanout/performance.ts FILE`, where FILE holds the
 * output of `npm run bench -- fanout --json`. Pass `--full` to both or to neither.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FANOUT_SIZES } from "./fanout-sizes.ts";
import type { BenchLine } from "../support/line.ts";

const PAGE = join(import.meta.dirname, "..", "..", "..", "docs", "performance.md");
const BEGIN = "<!-- figures -->\n";
const END = "<!-- /figures -->";
const NONE = "–";

const lines = readFileSync(process.argv[2] ?? "", "utf8")
  .split("\n")
  .filter((line) => line.startsWith("{"))
  .map((line) => JSON.parse(line) as BenchLine);
const byMetric = new Map(lines.map((line) => [line.metric, line]));

const shown = (value: number | null | undefined, digits = 0): string =>
  value === null || value === undefined
    ? NONE
    : value.toLocaleString("en", { maximumFractionDigits: digits, minimumFractionDigits: digits });
function value(metric: string, digits = 0): string {
  const line = byMetric.get(metric);
  const range = line?.range?.map((end) => shown(end, digits)).join("–");
  return `${shown(line?.value, digits)}${range === undefined || metric.startsWith("peer_") ? "" : ` (${range})`}`;
}
const bare = (metric: string, digits = 0): string => shown(byMetric.get(metric)?.bare, digits);
const ratio = (metric: string): string => shown(byMetric.get(metric)?.ratio, 2);
/** Cotal's result divided by the other broker's. */
function times(metric: string, peer: string): string {
  const [one, other] = [byMetric.get(metric)?.value, byMetric.get(`peer_${peer}_${metric}`)?.value];
  return one === undefined || other === undefined || other === 0 ? NONE : shown(one / other, 2);
}

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map((_, at) => (at === 0 ? "---" : "---:")), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");

const BESIDE = ["rabbitmq", "mosquitto"] as const;
const HEAD = ["Cotal", "bare broker", "Cotal / bare", "RabbitMQ", "Cotal / RabbitMQ", "Mosquitto"];
const row = (name: string, metric: string, digits = 0): string[] => [
  name,
  value(metric, digits),
  bare(metric, digits),
  ratio(metric),
  value(`peer_rabbitmq_${metric}`, digits),
  times(metric, "rabbitmq"),
  value(`peer_mosquitto_${metric}`, digits),
];

const { members, channels, backlog, away } = FANOUT_SIZES;
const figures = [
  "### Copies written per second",
  table(
    ["Members", ...HEAD],
    members.map((n) => row(shown(n), `copies_rate_${n}`)),
  ),
  table(
    ["Channels of 10 members", "Cotal", "bare broker", "Cotal / bare"],
    channels
      .map((n) => `copies_rate_channels_${n}`)
      .map((metric, at) => [shown(channels[at]), value(metric), bare(metric), ratio(metric)]),
  ),
  "### Delivery to a member",
  table(
    ["", ...HEAD],
    [
      row("Post to inbox, p50 ms", "inbox_p50", 2),
      row("Post to inbox, p99 ms", "inbox_p99", 2),
      row(`Catching up on ${shown(away)}, copies per second`, "catchup_rate"),
    ],
  ),
  "### Durability",
  table(
    ["After `kill -9` of the broker", "Cotal", "RabbitMQ", "Mosquitto"],
    [
      [
        "Acknowledged messages lost",
        `${value("lost_on_kill")} %`,
        ...BESIDE.map((name) => `${value(`peer_${name}_lost_on_kill`)} %`),
      ],
    ],
  ),
  "### Delivery service memory",
  table(
    ["Pending copies", "Resident MiB"],
    [
      ["0", value("rss_delivery_0")],
      ...backlog.map((n) => [shown(n), value(`rss_delivery_${n}`)]),
      ["Peak", value("rss_delivery_peak")],
    ],
  ),
].join("\n\n");

const page = readFileSync(PAGE, "utf8");
const [from, to] = [page.indexOf(BEGIN) + BEGIN.length, page.indexOf(END)];
writeFileSync(PAGE, `${page.slice(0, from)}\n${figures}\n\n${page.slice(to)}`);
