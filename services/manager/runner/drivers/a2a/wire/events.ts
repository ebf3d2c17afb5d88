/**
 * Reads a server's JSON as a task, a message or an update. The forms of A2A 1.0 and 0.3 cannot be confused, so both are
 * accepted from any server, also mixed.
 *
 * The SDK's parser is not used, because it turns what it does not know into empty values without saying so.
 */
import {
  type Artifact,
  type Message,
  Role,
  type StreamResponse,
  type Task,
  TaskState,
  type TaskStatus,
  taskStateFromJSON,
} from "@a2a-js/sdk";
import { isObject } from "../../../../../../shared/core/contract/json.ts";
import { type Fields, type Unread, field, metadataOf, textField, unreadOf } from "./fields.ts";
import { type ReadPart, type WireOptions, readParts, unreadPart } from "./parts.ts";

export type TaskEvent = NonNullable<StreamResponse["payload"]>;
/** `problem` is a phrase such as "an event of an unknown kind". */
export type UnreadEvent = { readonly $case: "unread"; readonly problem: string; readonly value: Unread };
export type Received = TaskEvent | UnreadEvent;

type Kind = TaskEvent["$case"];

/** Version 1.0 puts an event in a field of this name. `msg` is from the HTTP+JSON binding of 0.3. */
const WRAPPERS: readonly (readonly [string, Kind])[] = [
  ["task", "task"],
  ["message", "message"],
  ["msg", "message"],
  ["statusUpdate", "statusUpdate"],
  ["artifactUpdate", "artifactUpdate"],
];
const LEGACY_KINDS: ReadonlyMap<unknown, Kind> = new Map([
  ["task", "task"],
  ["message", "message"],
  ["status-update", "statusUpdate"],
  ["artifact-update", "artifactUpdate"],
]);
const STATE_ALIASES: Readonly<Record<string, string>> = { CANCELLED: "CANCELED", UNKNOWN: "UNSPECIFIED" };
/** Fields in which a server may put its answer by mistake. */
const CONTENT_FIELD = /^(?:answer|artifacts?|content|data|delta|message|outputs?|parts?|response|results?|text)$/;

/** Never throws. */
export function readEvent(json: unknown, options: WireOptions): Received {
  const unread = (problem: string): UnreadEvent => ({ $case: "unread", problem, value: unreadOf(json) });
  const [found, ...others] = isObject(json) ? candidatesIn(json) : [];
  if (found === undefined || others.length > 0) return unread("an event of an unknown kind");
  const { kind, fields } = found;
  if (kind === "message") return { $case: kind, value: readMessage(fields, options) };
  const ids = { taskId: textField(fields, "taskId"), contextId: textField(fields, "contextId") };
  if (kind === "artifactUpdate") {
    const { artifact, append = false } = { artifact: field(fields, "artifact"), append: field(fields, "append") };
    if (!isObject(artifact) || typeof append !== "boolean") return unread("an invalid update of an artifact");
    const update = {
      artifact: readArtifact(artifact, options),
      append,
      lastChunk: field(fields, "lastChunk") === true,
    };
    return { $case: kind, value: { ...ids, ...update, metadata: metadataOf(fields) } };
  }
  const status = readStatus(fields, kind === "task" ? ["artifacts"] : [], options);
  if (status === undefined) return unread(`${kind === "task" ? "a task" : "an update"} without a valid status`);
  if (kind === "statusUpdate") return { $case: kind, value: { ...ids, status, metadata: metadataOf(fields) } };
  return { $case: kind, value: readTask(fields, status, options) };
}

function candidatesIn(json: Fields): { kind: Kind; fields: Fields }[] {
  const legacyKind = LEGACY_KINDS.get(json["kind"]);
  if (legacyKind !== undefined) return [{ kind: legacyKind, fields: json }];
  return WRAPPERS.flatMap(([name, kind]) => {
    const fields = field(json, name);
    return isObject(fields) ? [{ kind, fields }] : [];
  });
}

function readTask(fields: Fields, status: TaskStatus, options: WireOptions): Task {
  const listIn = (name: string): unknown[] => {
    const list = field(fields, name) ?? [];
    return Array.isArray(list) ? list : [{ [name]: list }];
  };
  return {
    id: textField(fields, "id"),
    contextId: textField(fields, "contextId"),
    status,
    artifacts: listIn("artifacts").map((artifact) => readArtifact(artifact, options)),
    history: listIn("history").map((message) => readMessage(message, options)),
    metadata: metadataOf(fields),
  };
}

/** Content in a wrong field of the status or of its event becomes an unread part of the status's message. */
function readStatus(event: Fields, contentFields: readonly string[], options: WireOptions): TaskStatus | undefined {
  const fields = event["status"];
  if (!isObject(fields)) return undefined;
  const state = readState(field(fields, "state") ?? 0);
  if (state === TaskState.UNRECOGNIZED) return undefined;
  const given = field(fields, "message") ?? field(fields, "update");
  const misplaced = [...misplacedIn(event, contentFields), ...misplacedIn(fields, ["message"])];
  const message = given === undefined && misplaced.length === 0 ? undefined : readMessage(given ?? {}, options);
  message?.parts.push(...misplaced);
  return { state, message, timestamp: textField(fields, "timestamp") || undefined };
}

function readState(json: unknown): TaskState {
  if (typeof json !== "string") return taskStateFromJSON(json);
  const name = json
    .toUpperCase()
    .replaceAll("-", "_")
    .replace(/^TASK_STATE_/, "");
  return taskStateFromJSON(`TASK_STATE_${STATE_ALIASES[name] ?? name}`);
}

function readMessage(json: unknown, options: WireOptions): Message {
  const fields = isObject(json) ? json : {};
  const role = textField(fields, "role");
  return {
    messageId: textField(fields, "messageId"),
    contextId: textField(fields, "contextId"),
    taskId: textField(fields, "taskId"),
    role: /^(?:1|(?:ROLE_)?user)$/i.test(role) ? Role.ROLE_USER : Role.ROLE_AGENT,
    parts: isObject(json) ? partsIn(json, options) : [unreadPart({ message: json })],
    metadata: metadataOf(fields),
    extensions: [],
    referenceTaskIds: [],
  };
}

function readArtifact(json: unknown, options: WireOptions): Artifact {
  const fields = isObject(json) ? json : {};
  return {
    artifactId: textField(fields, "artifactId"),
    name: textField(fields, "name"),
    description: textField(fields, "description"),
    parts: isObject(json) ? partsIn(json, options) : [unreadPart({ artifact: json })],
    metadata: metadataOf(fields),
    extensions: [],
  };
}

/** With HTTP+JSON, version 0.3 calls a message's parts `content`. */
function partsIn(fields: Fields, options: WireOptions): ReadPart[] {
  const content = Array.isArray(fields["content"]) ? fields["content"] : undefined;
  const parts = readParts(field(fields, "parts") ?? content, options);
  if (parts.length > 0 || content !== undefined) return parts;
  const { parts: _parts, extensions: _extensions, ...others } = fields;
  return unreadOf(others).texts.length > 0 ? [unreadPart(fields)] : [];
}

function misplacedIn(fields: Fields, expected: readonly string[]): ReadPart[] {
  return Object.entries(fields)
    .filter(([name]) => CONTENT_FIELD.test(name) && !expected.includes(name))
    .map(([name, value]) => unreadPart({ [name]: value }))
    .filter(({ unread }) => unread !== undefined && unread.texts.length > 0);
}
