/** Reads the file to which the measured processes append one line of JSON for each thing that they observe. */
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../../../shared/core/contract/json.ts";
import { forEachLine } from "../../processes/stream-text.ts";
import type { Language } from "../observe/file-kinds.ts";
import { type Events, type FileLines, type Recording, contentOf, divideLines } from "./recording.ts";

const Event = z.discriminatedUnion("kind", [
  z.object({ kind: z.enum(["loaded", "missed"]), path: z.string() }),
  z.object({ kind: z.enum(["watched", "ran"]), path: z.string(), lines: z.array(z.int()) }),
  z.object({ kind: z.literal("unobserved"), language: z.string() }),
]);

export async function readEvents(recording: Recording): Promise<Events> {
  const events = {
    loaded: new Set<string>(),
    missed: new Set<string>(),
    watched: new Map<string, Set<number>>(),
    ran: new Map<string, Set<number>>(),
    unobserved: new Set<string>(),
  };
  await forEachLine(contentOf(recording, join(recording.folder, "events")), (text) => {
    const event = Event.safeParse(parseJson(text)).data;
    // A damaged line, as on a full disk, may have said that something ran.
    if (event === undefined) events.unobserved.add("javascript").add("python").add("go");
    else if (event.kind === "unobserved") events.unobserved.add(event.language);
    else if ("lines" in event) {
      const lines = events[event.kind].get(event.path) ?? new Set();
      for (const line of event.lines) lines.add(line);
      events[event.kind].set(event.path, lines);
    } else events[event.kind].add(event.path);
  });
  return events;
}

/** Returns what the events say about a file that was loaded. */
export function linesFromEvents(events: Events, path: string, language: Language): FileLines {
  const ran = events.ran.get(path) ?? new Set();
  const isComplete = !events.missed.has(path) && !events.unobserved.has(language);
  return divideLines([...(events.watched.get(path) ?? []), ...ran], ran, isComplete);
}
