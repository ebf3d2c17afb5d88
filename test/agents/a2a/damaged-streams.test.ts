/**
 * Drops, repeats, reorders and reshapes the events of valid streams. Where that can be detected, the sender gets the
 * agent's text or a failure. Anything can be detected if the server stores its answer. Otherwise only some damage shows.
 */
import { expect, test } from "vitest";
import { type SeededRandom, randomFor, runs } from "../../support/random/seeded.ts";
import { BREAK, askScript } from "./memory-server.ts";
import { agentMessage, artifactUpdate, cardOf, statusUpdate, taskOf } from "./scripted-server.ts";

type Event = ReturnType<typeof JSON.parse>;
type Valid = { readonly events: Event[]; readonly stored: object; readonly answer: string };
/** `isVisible` is set if the stream alone shows the damage, or if that does not change the answer. */
type Damaged = { readonly events: unknown[]; readonly isVisible: boolean };

const WORDS = ["order", "refund", "is", "under", "review", "parcel", "today", "größer", "sent", "not"];
/** A stored task that does not have the answer. */
const PLACEHOLDER = taskOf("t", "COMPLETED", [{ text: "Task completed successfully" }]);

const text = (value: string) => [{ text: value }];
const opening = () => [{ task: taskOf("t", "SUBMITTED") }, statusUpdate("t", "WORKING")];
const chunk = (id: string, value: string, append: boolean, lastChunk: boolean) => ({
  artifactUpdate: { ...artifactUpdate("t", id, text(value), append).artifactUpdate, lastChunk },
});
const storedWith = (events: Event[], finalParts: object[] | undefined, ...artifacts: [string, string][]) => ({
  ...taskOf(
    "t",
    "COMPLETED",
    finalParts,
    artifacts.map(([artifactId, value]) => ({ artifactId, parts: text(value) })),
  ),
  history: [
    { ...agentMessage(text("Hello")), role: "ROLE_USER" },
    ...events.flatMap((event) => event.statusUpdate?.status.message ?? []),
  ],
});

/** The ways in which servers send an answer. Each gets the pieces of a sentence. */
const STYLES: Record<string, (pieces: string[], answer: string) => Valid> = {
  chunks: (pieces, answer) => {
    const body = pieces.map((piece, at) => chunk("a", piece, at > 0, at === pieces.length - 1));
    const events = [...opening(), ...body, statusUpdate("t", "COMPLETED", text("Finished the order"))];
    return { events, answer, stored: storedWith([], text("Finished the order"), ["a", answer]) };
  },
  "two artifacts": (_, answer) => {
    const body = [chunk("a", answer, false, true), chunk("b", "Regards, Ann.", false, true)];
    const stored = storedWith([], undefined, ["a", answer], ["b", "Regards, Ann."]);
    return {
      events: [...opening(), ...body, statusUpdate("t", "COMPLETED")],
      stored,
      answer: `${answer}\n\nRegards, Ann.`,
    };
  },
  "pieces in statuses": (pieces, answer) => {
    const body = pieces.map((piece) => statusUpdate("t", "WORKING", text(piece)));
    return {
      events: [...opening(), ...body, statusUpdate("t", "COMPLETED")],
      answer,
      stored: storedWith(body, undefined),
    };
  },
  "cumulative statuses and an artifact": (pieces, answer) => {
    const body = pieces.map((_, at) => statusUpdate("t", "WORKING", text(pieces.slice(0, at + 1).join(""))));
    const events = [...opening(), ...body, chunk("a", answer, false, true), statusUpdate("t", "COMPLETED")];
    return { events, answer, stored: storedWith(body, undefined, ["a", answer]) };
  },
  "a remark and a final message": (_, answer) => {
    const body = [statusUpdate("t", "WORKING", text("Looking it up."))];
    const events = [...opening(), ...body, statusUpdate("t", "COMPLETED", text(answer))];
    return { events, answer, stored: storedWith(body, text(answer)) };
  },
};

const editParts = (edit: (parts: Event[]) => object) => (event: Event) =>
  JSON.parse(JSON.stringify(event), (_key, value) => {
    const { parts, ...others } = value?.parts === undefined ? { parts: undefined } : value;
    return parts === undefined ? value : { ...others, ...edit(parts) };
  });
const editBody = (edit: (body: Event, kind: string) => unknown) => (event: Event) => {
  const [[kind, body]] = Object.entries(event);
  return edit(body, kind);
};

const RESHAPES: Record<string, (event: Event) => unknown> = {
  "an unknown wrapper": editBody((body) => ({ update: body })),
  "no wrapper": editBody((body) => body),
  "an unknown kind": editBody((body) => ({ ...body, kind: "delta" })),
  "a list": (event) => [event],
  "JSON in a string": editBody((body, kind) => ({ [kind]: JSON.stringify(body) })),
  "half of its JSON": (event) => JSON.stringify(event).slice(0, -9),
  "another task's id": editBody((body, kind) => ({ [kind]: kind === "task" ? body : { ...body, taskId: "other" } })),
  "an unknown state": (event) => JSON.parse(JSON.stringify(event).replace("TASK_STATE_", "PHASE_")),
  "append as text": (event) => JSON.parse(JSON.stringify(event).replace(/"append":(\w+)/, '"append":"$1"')),
  "renamed parts": editParts((parts) => ({ blocks: parts })),
  "one part without a list": editParts(([part]) => ({ parts: part })),
  "parts as strings": editParts((parts) => ({ parts: parts.map((part) => part.text) })),
  "parts of an unknown kind": editParts((parts) => ({ parts: parts.map((part) => ({ markdown: part.text })) })),
  "nested text": editParts((parts) => ({ parts: parts.map((part) => ({ text: { value: part.text } })) })),
  "parts inside root": editParts((parts) => ({ parts: parts.map((root) => ({ root })) })),
};

const hasContent = (event: Event): boolean => JSON.stringify(event).includes('"parts"');

const DAMAGES: Record<string, (events: Event[], at: number, random: SeededRandom) => Damaged> = {
  drop: (events, at) => {
    const isFirstChunk = events[at].artifactUpdate?.append === false && events[at + 1].artifactUpdate?.append === true;
    return {
      events: events.toSpliced(at, 1),
      isVisible: !hasContent(events[at]) || isFirstChunk || at === events.length - 1,
    };
  },
  repeat: (events, at, random) => {
    const { append, lastChunk } = events[at].artifactUpdate ?? { lastChunk: true };
    const to = append === false && !lastChunk ? at : random.int(at, events.length - 1);
    // The id of the very first piece says nothing yet, because a server can give all pieces one id.
    const isFirstPiece = at === 2 && to === 2 && events[at].statusUpdate !== undefined;
    const isVisible = (lastChunk || !append) && !isFirstPiece;
    return { events: events.toSpliced(to + 1, 0, events[at]), isVisible };
  },
  swap: (events, at, random) => {
    const other = random.int(0, events.length - 1);
    const swapped = events.with(at, events[other]).with(other, events[at]);
    const keepsContentInOrder = String(swapped.filter(hasContent).map((event) => events.indexOf(event)));
    const original = String(events.filter(hasContent).map((event) => events.indexOf(event)));
    return { events: swapped, isVisible: keepsContentInOrder === original };
  },
  "move behind the end": (events, at) => ({ events: [...events.toSpliced(at, 1), events[at]], isVisible: true }),
  end: (events, at) => ({
    events: events.slice(0, Math.max(at, 1)),
    isVisible: events[at].artifactUpdate?.artifact.artifactId !== "b",
  }),
  break: (events, at) => ({ events: [...events.slice(0, at), BREAK], isVisible: true }),
  reshape: (events, at, random) => ({
    events: events.with(at, random.pick(Object.values(RESHAPES))(events[at])),
    isVisible: true,
  }),
  "reshape the rest": (events, at, random) => {
    const reshape = random.pick(Object.values(RESHAPES));
    return { events: events.map((event, index) => (index < at ? event : reshape(event))), isVisible: true };
  },
};

/** Rewrites a valid event of 1.0 in the form of 0.3. */
function inLegacyForm(event: Event): Event {
  const [[kind, body]] = Object.entries(event);
  const json = JSON.stringify({ ...body, kind: kind.replace("Update", "-update") })
    .replaceAll(/"(?:TASK_STATE|ROLE)_(\w+)"/g, (_, name) => `"${name.toLowerCase()}"`)
    .replaceAll('{"text"', '{"kind":"text","text"');
  return JSON.parse(json);
}

function validStream(random: SeededRandom): Valid & { style: string } {
  const words = Array.from({ length: random.int(2, 5) }, () => ` ${random.pick(WORDS)}`);
  const pieces = ["Your", ...words, "."];
  const style = random.pick(Object.keys(STYLES));
  return { style, ...STYLES[style](pieces, pieces.join("")) };
}

test("a valid stream gives its answer in either version's form, with or without a stored task", async () => {
  const random = randomFor("valid streams");
  for (let run = 0; run < runs(1000); run += 1) {
    const { style, events, stored, answer } = validStream(random);
    const script = {
      events: events.map((event) => (random.chance(0.5) ? inLegacyForm(event) : event)),
      stored: [stored, undefined, PLACEHOLDER][random.int(0, 2)],
      card: cardOf(true, { protocolVersion: random.pick(["1.0", "0.3"]) }),
    };
    expect({ style, ...(await askScript(script)) }).toMatchObject({ style, state: "answered", text: answer, log: [] });
  }
});

test("a damaged stream never gives another answer, where that can be detected", { timeout: 600_000 }, async () => {
  const random = randomFor("damaged streams");
  const counts = { right: 0, failed: 0, undetected: 0 };
  const check = async () => {
    const { style, events, stored, answer } = validStream(random);
    const [name, damage] = random.pick(Object.entries(DAMAGES));
    const damaged = damage(events, random.int(0, events.length - 1), random);
    const store = random.pick(["whole", "whole", "placeholder", "none"] as const);
    const storedTask = { whole: stored, placeholder: PLACEHOLDER }[store];
    const { state, text: got } = await askScript({ events: damaged.events, stored: storedTask });
    const outcome = state === "failed" ? "failed" : got === answer ? "right" : "undetected";
    const isDetectable = store === "whole" || damaged.isVisible;
    const story = `${style}, ${name}, stored: ${store}, got: ${got}\n${JSON.stringify(damaged.events)}`;
    expect.soft(outcome === "undetected" && isDetectable, story).toBe(false);
    expect.soft(outcome === "failed" && got === "" && isDetectable, `no cause: ${story}`).toBe(false);
    counts[outcome] += 1;
  };
  // Most of a case's time is the pause before its task is read.
  for (let batch = 0; batch < runs(50); batch += 1) await Promise.all(Array.from({ length: 200 }, check));
  expect(counts.right).toBeGreaterThan(counts.failed);
  expect(counts.failed).toBeGreaterThan(counts.undetected);
  expect(counts.undetected).toBeGreaterThan(0);
});
