/** Reads the file to which the measured processes append one line of JSON for each thing that they observe. */
import { z } from "zod";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { type Producer, forEachLine } from "../../processes/stream-text.ts";
import type { Language } from "../observe/file-kinds.ts";
import { type Part, partState } from "./line-states.ts";

const Event = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("loaded"), path: z.string() }),
  z.object({
    kind: z.literal("watched"),
    path: z.string(),
    parts: z.array(z.object({ id: z.string(), lines: z.array(z.int()) })),
  }),
  z.object({ kind: z.literal("ran"), path: z.string(), id: z.string() }),
  z.object({ kind: z.literal("missed"), path: z.string(), id: z.string().optional() }),
  z.object({ kind: z.literal("unobserved"), language: z.string() }),
]);
type Event = z.infer<typeof Event>;

/** Stands for all parts of a file. */
const WHOLE_FILE = "*";

/** The sum of the events. The maps are by path. */
export type Events = {
  readonly loaded: Set<string>;
  /** The parts that a process would have reported if they had run: the changed lines of each, by its id. */
  readonly watched: Map<string, Map<string, readonly number[]>>;
  readonly ran: Map<string, Set<string>>;
  /** The parts that a process loaded in a way that cannot be measured. */
  readonly missed: Map<string, Set<string>>;
  /** The languages of which the check started a process that is not measured. */
  readonly unobserved: Set<string>;
};

export async function readEvents(content: Producer): Promise<Events> {
  const events: Events = {
    loaded: new Set(),
    watched: new Map(),
    ran: new Map(),
    missed: new Map(),
    unobserved: new Set(),
  };
  await forEachLine(content, (text) => {
    const event = Event.safeParse(parseJson(text)).data;
    // A damaged line, as on a full disk, may have said that something ran.
    if (event === undefined) events.unobserved.add("javascript").add("python").add("go");
    else addEvent(events, event);
  });
  return events;
}

function addEvent(events: Events, event: Event): void {
  if (event.kind === "unobserved") events.unobserved.add(event.language);
  else if (event.kind === "loaded") events.loaded.add(event.path);
  else if (event.kind === "watched") {
    const parts = events.watched.get(event.path) ?? new Map<string, readonly number[]>();
    for (const { id, lines } of event.parts) parts.set(id, lines);
    events.watched.set(event.path, parts);
  } else {
    const ids = events[event.kind].get(event.path) ?? new Set<string>();
    events[event.kind].set(event.path, ids.add(event.id ?? WHOLE_FILE));
  }
}

/** Returns what the events say about the watched parts of a file, by their ids. */
export function partsFromEvents(events: Events, path: string, language: Language): Map<string, Part> {
  const ran = events.ran.get(path) ?? new Set();
  const missed = events.missed.get(path) ?? new Set();
  const isFileComplete = !missed.has(WHOLE_FILE) && !events.unobserved.has(language);
  const parts = new Map<string, Part>();
  for (const [id, lines] of events.watched.get(path) ?? [])
    parts.set(id, { lines, state: partState(ran.has(id), isFileComplete && !missed.has(id)) });
  return parts;
}
