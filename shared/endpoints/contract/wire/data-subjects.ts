/**
 * Builds and parses endpoint subjects other than requests and replies (§13.2). In `cotal.<space>.<category>.…`, the
 * category (a "plane" in the specification) says what a subject carries:
 * - `epe`, `ept`, `epr`: an instance's events, timers and record updates (such as its status).
 * - `epj`: submissions, which are requests that are stored before they run.
 * - `epf`: facts, which are the stored decisions and results of submissions.
 * - `epc`, `epw`, `eps`: contract artifacts, queued work items and two-way streams ("sessions").
 *
 * Invariants
 * 1. Categories differ in their third token, so permission to submit never allows writing a fact.
 * 2. An instance's subjects include its id and epoch, which distinguishes a superseded process from the current one.
 * 3. A submission names its target with the same tokens as a request. It has no nonce, because it is answered by a fact
 *    instead of a reply.
 */
import { ID_TOKEN, SPACE_TOKEN } from "../../../core/contract/grammar.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { ROOT, spaceToken } from "../../../core/contract/subjects.ts";
import { type Values, form, joinSubject, splitSubject } from "./forms.ts";
import { type TargetBlock, blockTokens, parseTargetBlock } from "./modes.ts";

type Publisher = Values<"endpoint" | "instanceId" | "epoch">;

export type DataAddress =
  | ({ readonly category: "epe"; readonly topic: string } & Publisher)
  | ({ readonly category: "epf"; readonly topic: string } & Values<"endpoint">)
  | ({ readonly category: "epj"; readonly target?: TargetBlock } & Values<
      "endpoint" | "command" | "owner" | "actor" | "uid"
    >)
  | ({ readonly category: "ept" } & Publisher & Values<"timerId" | "timer">)
  | ({ readonly category: "epr"; readonly qualifier: string } & Publisher & Values<"kind">)
  | ({ readonly category: "epc" } & Values<"digest">)
  | ({ readonly category: "epw" } & Values<"endpoint" | "pool" | "owner" | "actor" | "uid" | "id">)
  | ({ readonly category: "eps" } & Values<"endpoint" | "sessionId" | "epoch" | "side">);

export type DataSubject = DataAddress & { readonly space: string };

const EVENT = form("endpoint", "instanceId", "epoch");
const FACT = form("endpoint");
const COMMAND = form("endpoint", "command");
const CALLER = form("owner", "actor", "uid");
const TIMER = form("endpoint", "instanceId", "epoch", "timerId", "timer");
const RECORD = form("endpoint", "instanceId", "epoch", "kind");
const ARTIFACT = form("digest");
const WORK = form("endpoint", "pool", "owner", "actor", "uid", "id");
/** `side` is `in` from the caller to the instance, and `out` in the other direction. */
const SESSION = form("endpoint", "sessionId", "epoch", "side");

export function dataSubject(space: string, address: DataAddress): string {
  return joinSubject([ROOT, spaceToken(space), address.category, ...tokensOf(address)]);
}

function tokensOf(address: DataAddress): string[] {
  switch (address.category) {
    case "epe":
      return [...EVENT.write(address), ...suffixTokens(address.topic)];
    case "epf":
      return [...FACT.write(address), ...suffixTokens(address.topic)];
    case "epj":
      return [...COMMAND.write(address), ...blockTokens(address.target), ...CALLER.write(address)];
    case "ept":
      return TIMER.write(address);
    case "epr":
      return [...RECORD.write(address), ...suffixTokens(address.qualifier)];
    case "epc":
      return ARTIFACT.write(address);
    case "epw":
      return WORK.write(address);
    case "eps":
      return SESSION.write(address);
  }
}

export function parseDataSubject(subject: string): DataSubject | undefined {
  const [root, space, category, ...tokens] = splitSubject(subject);
  if (root !== ROOT || space === undefined || !SPACE_TOKEN.test(space)) return undefined;
  const address = readAddress(category, tokens);
  return address === undefined ? undefined : { space, ...address };
}

function readAddress(category: string | undefined, tokens: readonly string[]): DataAddress | undefined {
  switch (category) {
    case "epe":
      return withSuffix(EVENT.read(tokens.slice(0, 3)), tokens.slice(3), (fields, topic) => ({
        category,
        ...fields,
        topic,
      }));
    case "epf":
      return withSuffix(FACT.read(tokens.slice(0, 1)), tokens.slice(1), (fields, topic) => ({
        category,
        ...fields,
        topic,
      }));
    case "epr":
      return withSuffix(RECORD.read(tokens.slice(0, 4)), tokens.slice(4), (fields, qualifier) => ({
        category,
        ...fields,
        qualifier,
      }));
    case "epj":
      return readSubmission(tokens);
    case "ept":
      return mapDefined(TIMER.read(tokens), (fields) => ({ category, ...fields }));
    case "epc":
      return mapDefined(ARTIFACT.read(tokens), (fields) => ({ category, ...fields }));
    case "epw":
      return mapDefined(WORK.read(tokens), (fields) => ({ category, ...fields }));
    case "eps":
      return mapDefined(SESSION.read(tokens), (fields) => ({ category, ...fields }));
    default:
      return undefined;
  }
}

function readSubmission(tokens: readonly string[]): DataAddress | undefined {
  const command = COMMAND.read(tokens.slice(0, 2));
  const block = parseTargetBlock(tokens.slice(2));
  const caller = block === undefined ? undefined : CALLER.read(block.rest);
  if (command === undefined || block === undefined || caller === undefined) return undefined;
  return { category: "epj", ...command, ...(block.target === undefined ? {} : { target: block.target }), ...caller };
}

/** Splits a topic or qualifier into one or more tokens. Only their syntax is checked here. */
function suffixTokens(text: string): string[] {
  const tokens = text.split(".");
  if (!tokens.every((token) => ID_TOKEN.test(token))) {
    throw badRequest("each token of a topic or qualifier must be 1 to 64 letters, digits, _ or -");
  }
  return tokens;
}

function withSuffix<T, U>(
  fields: T | undefined,
  suffix: readonly string[],
  build: (fields: T, text: string) => U,
): U | undefined {
  if (fields === undefined || suffix.length === 0 || !suffix.every((token) => ID_TOKEN.test(token))) return undefined;
  return build(fields, suffix.join("."));
}

function mapDefined<T, U>(fields: T | undefined, build: (fields: T) => U): U | undefined {
  return fields === undefined ? undefined : build(fields);
}

/**
 * The subjects on which one incarnation may publish events, timers and records. Of the three timer subjects, it gets
 * only `schedule`: the provisioner stores the broker's schedule on `armed`, and the broker publishes on `fire`.
 */
export function publisherGrants(space: string, publisher: Publisher): { event: string; timer: string; record: string } {
  const fields = EVENT.write(publisher);
  const grant = (category: string, tail: readonly string[]) =>
    joinSubject([ROOT, spaceToken(space), category, ...fields, ...tail]);
  return { event: grant("epe", [">"]), timer: grant("ept", ["*", "schedule"]), record: grant("epr", [">"]) };
}
