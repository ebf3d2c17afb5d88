/** The default sizes of Compose and Helm hold what docs/operate/sizing.md promises, for tickets as they are stored today. */
import { readFileSync } from "node:fs";
import { beforeAll, expect, test } from "vitest";
import { parse } from "yaml";
import { deliveryConfig } from "../../services/delivery/config.ts";
import { ROUND_BYTES } from "../../services/delivery/requests/conversations/store.ts";
import type { StoredEntry } from "../../shared/core/broker/storage/leader.ts";
import { type StreamGrowth, TICKETS, measureTickets } from "../bench/tickets/stored-ticket.ts";

const [KIB, MIB, GIB] = [2 ** 10, 2 ** 20, 2 ** 30];
const TICKETS_A_DAY = 10_000;
const RETENTION_DAYS = 30;
/** From the benchmarks `storage-run` and `storage-heap`. A tenth of the tickets are also runs. */
const RUNS = { count: (TICKETS_A_DAY * RETENTION_DAYS) / 10, stored: 25_600, heap: 8 * KIB };
/** From the benchmark `ticket-sizes`, rounded up. Messages take no heap of their own. */
const HEAP_PER_SUBJECT = { conversations: 480, other: 260 };
/** The broker's cached messages in the benchmark `history`, and its peak with 3,000 people. */
const OTHER_MEMORY = (350 + 895) * MIB;
/** `CotalBrokerDisk` and `CotalBrokerMemory` fire at the first share, and doctor warns of conversations at the second. */
const [ALERT_SHARE, WARNING_SHARE] = [0.8, 0.9];

let streams: StreamGrowth[];
beforeAll(async () => {
  streams = await measureTickets();
}, 300_000);

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const isConversations = ({ config }: StreamGrowth): boolean => config.name.startsWith("CONV_");

/** How many such entries are stored for each one that was measured. */
function scaleOf({ config }: StreamGrowth, { headers }: StoredEntry): number {
  const ttl = headers?.get("Nats-TTL");
  const days = config.name.includes("anycast") ? 2 : ttl ? Number.parseInt(ttl, 10) / 86_400 : RETENTION_DAYS;
  return (days * TICKETS_A_DAY) / TICKETS;
}

function storedBytes(stream: StreamGrowth): number {
  const lengths = sum(stream.entries.map(({ data }) => data.length));
  return (stream.bytes * sum(stream.entries.map((entry) => entry.data.length * scaleOf(stream, entry)))) / lengths;
}

function subjectCount(stream: StreamGrowth): number {
  const lastOfSubject = new Map(stream.entries.map((entry) => [entry.subject, entry]));
  return sum([...stream.subjects].map((subject) => scaleOf(stream, lastOfSubject.get(subject))));
}

const heapBytes = (stream: StreamGrowth): number =>
  subjectCount(stream) * HEAP_PER_SUBJECT[isConversations(stream) ? "conversations" : "other"];

/** The units of Compose, Kubernetes, Go and the broker are all powers of two here. */
const bytesOf = (size: string): number => Number.parseInt(size, 10) * (/^\d+g/i.test(size) ? GIB : MIB);

const compose = readFileSync("docker-compose.yml", "utf8");
const composeDefault = (name: string): string => new RegExp(`\\$\\{COTAL_BROKER_${name}:-(\\w+)\\}`).exec(compose)[1];
const { broker } = parse(readFileSync("deploy/helm/cotal/values.yaml", "utf8"));
const DEFAULTS = {
  Compose: [composeDefault("DISK"), composeDefault("MEMORY"), composeDefault("GOMEMLIMIT")],
  Helm: [broker.maxFileStore, broker.resources.limits.memory, broker.goMemoryLimit],
};
const quotaBytes = (name: string): number => Number(deliveryConfig.settings[name].default) * MIB;

test.each(Object.entries(DEFAULTS))(
  "the broker of %s holds them, 3,000 people and a full quota of files",
  (_, sizes) => {
    const [disk, memory, goLimit] = sizes.map(bytesOf);
    const stored = sum(streams.map(storedBytes)) + RUNS.count * RUNS.stored;
    // The garbage collector lets the heap double.
    const used = 2 * (sum(streams.map(heapBytes)) + RUNS.count * RUNS.heap) + OTHER_MEMORY;
    console.info(`stored ${(stored / 1e9).toFixed(1)} GB, memory ${(used / GIB).toFixed(1)} GiB`);
    expect(stored).toBeGreaterThan(GIB);
    expect(stored + quotaBytes("fileSpaceMib")).toBeLessThan(ALERT_SHARE * disk);
    expect(used).toBeGreaterThan(OTHER_MEMORY + GIB);
    expect(used).toBeLessThan(Math.min(ALERT_SHARE * memory, goLimit));
    expect(goLimit).toBeLessThan(0.9 * memory);
  },
);

test("the default quota of conversations holds them", () => {
  const conversations = streams.find(isConversations);
  expect(conversations.subjects.size).toBe(3 * TICKETS);
  const counted = storedBytes(conversations) + subjectCount(conversations) * ROUND_BYTES;
  console.info(`conversations count as ${(counted / GIB).toFixed(1)} GiB`);
  expect(counted).toBeLessThan(WARNING_SHARE * quotaBytes("conversationSpaceMib"));
});
