/**
 * `ticket-sizes`: a ticket's stored bytes, and its share of the broker's heap, for each stream. For the heap, a broker of its own
 * stores copies of the real tickets, one stream after another, and is restarted to drop its caches.
 */
import { connect, headers } from "@nats-io/transport-node";
import { type TestBroker, freePort, startBroker } from "../../support/broker/nats-server.ts";
import { api } from "../../support/broker/raw-jetstream.ts";
import { type Report, benchLine } from "../support/line.ts";
import { sized } from "../support/rounds.ts";
import { type StreamGrowth, TICKETS, measureTickets } from "./stored-ticket.ts";

const COPIES = sized(10_000, 100_000) / TICKETS;
const ID = /[0-9a-f]{8}-[0-9a-f-]{27}|(?=[a-z]*\d)[0-9a-z]{20,}/g;
const TAG_LENGTH = 4;

export async function ticketSizes(report: Report): Promise<void> {
  const streams = await measureTickets();
  await using cleanup = new AsyncDisposableStack();
  const port = await freePort();
  const broker = cleanup.adopt(await startBroker({ lines: [`prof_port: ${port}`] }), (started) => started.stop());
  const heapBytes = async (): Promise<number> => {
    process.kill(broker.pid(), "SIGINT");
    await broker.ended();
    await broker.restart();
    await using nc = await connect({ servers: broker.url });
    // The broker builds a stream's list of subjects when it starts, and answers only after that.
    await api(nc, "STREAM.LIST");
    const profile = async () => (await fetch(`http://127.0.0.1:${port}/debug/pprof/heap?gc=1&debug=1`)).text();
    // Pooled buffers survive one collection.
    await profile();
    return Number(/^# HeapAlloc = (\d+)$/m.exec(await profile())[1]);
  };
  let before = await heapBytes();
  for (const stream of streams) {
    await storeCopies(broker, stream);
    const after = await heapBytes();
    const figures = [
      ["stored", "B", stream.bytes / TICKETS],
      ["messages", "messages", stream.entries.length / TICKETS],
      ["subjects", "subjects", stream.subjects.size / TICKETS],
      ["heap", "B", (after - before) / (COPIES * TICKETS)],
    ] as const;
    for (const [name, unit, value] of figures) {
      const about = { metric: `${stream.config.name.replaceAll(/^KV_cotal_|_main$/g, "")}_${name}`, unit };
      report(benchLine("ticket-sizes", about, [value]), about);
    }
    before = after;
  }
}

async function storeCopies(broker: TestBroker, { config, entries, subjects }: StreamGrowth): Promise<void> {
  await using nc = await connect({ servers: broker.url });
  const { error } = await api(nc, `STREAM.CREATE.${config.name}`, config);
  if (error !== undefined) throw new Error(`cannot create ${config.name}: ${error.description}`);
  for (let copy = 0; copy < COPIES; copy += 1) {
    const tag = copy.toString(36).padStart(TAG_LENGTH, "0");
    for (const [index, entry] of entries.entries()) {
      const subject = subjects.has(entry.subject) ? withTag(entry.subject, tag) : entry.subject;
      const ttl = entry.headers?.get("Nats-TTL");
      const options = { headers: ttl ? headers() : undefined };
      options.headers?.set("Nats-TTL", ttl);
      // A stream stores them in order, so only the last needs an acknowledgement.
      if (index < entries.length - 1) nc.publish(subject, entry.data, options);
      else await nc.request(subject, entry.data, { ...options, timeout: 60_000 });
    }
  }
}

/** Changes the start of the subject's ids, so that copies share no longer prefixes than real tickets do. Owners stay. */
function withTag(subject: string, tag: string): string {
  const tagged = subject.replace(ID, (id, at) =>
    subject.slice(at - 2, at) === "u_" ? id : tag + id.slice(TAG_LENGTH),
  );
  return tagged === subject ? `${subject}${tag}` : tagged;
}
