/** Reads and writes the rows of `rows.ts` in the records bucket. */
import { randomUUID } from "node:crypto";
import pLimit from "p-limit";
import { type Bucket, type Row, parseStored } from "../../../shared/core/broker/storage/bucket.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { recordFilter, recordKey, taskWorkFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import type { SharedState } from "../../../services/manager/shared-state.ts";
import {
  type Assignment,
  AssignmentRow,
  ChunkRow,
  type Group,
  type Location,
  type Pack,
  PromptsRow,
  StoredWorktree,
} from "./rows.ts";

/** As Base64, a chunk fits in the smallest `max_payload` that a space accepts. */
const CHUNK_BYTES = 128 * 1024;
const PAGE_SIZE = 500;

type WorktreeName = Pick<StoredWorktree["record"], "run" | "name">;
type Chunks = Pick<Pack, "id" | "chunks">;

const assignmentKey = (actor: string): string => recordKey("assignment", { actor });
const workKey = (group: string, kind: "worktree" | "chunk" | "prompts", token: string): string =>
  recordKey("taskwork", { id: group, kind, token });
const worktreeKey = (group: string, { run = "", name }: WorktreeName): string =>
  workKey(group, "worktree", digestHex(canonicalDigest([run, name])));
const chunkKeys = (group: string, { id, chunks }: Chunks): string[] =>
  Array.from({ length: chunks }, (_, index) => workKey(group, "chunk", `${id}-${index}`));

export class AssignmentStore {
  readonly #bucket: Bucket;
  /** The rows up to `#cursor`, by key. One that another manager has removed may remain, until `update` or `remove`. */
  readonly #listed = new Map<string, AssignmentRow>();
  readonly #oneListAtATime = pLimit(1);
  #cursor = 1;

  constructor(records: Bucket) {
    this.#bucket = records;
  }

  /** Returns `undefined` unless the principal is a run that has reserved a manager. */
  async of({ owner, actor }: Principal): Promise<Assignment | undefined> {
    const row = isRunActor(actor) ? await this.#read(actor) : undefined;
    if (row?.owner !== owner) return undefined;
    const location = row.location ?? (await this.locationOf(row.group));
    return location && { ...row, location };
  }

  ofRun(owner: string, run: string): Promise<Assignment | undefined> {
    return this.of({ owner, actor: runActor(run) });
  }

  async locationOf(group: string): Promise<Location | undefined> {
    return (await this.#read(runActor(group)))?.location;
  }

  /** Does nothing if the run has a row. */
  async create(row: AssignmentRow): Promise<void> {
    await this.#bucket.tryCreate(assignmentKey(runActor(row.run)), row);
  }

  /** Returns false if the run has no row, or `change` returns `undefined`. */
  async update(run: string, change: (row: AssignmentRow) => Partial<AssignmentRow> | undefined): Promise<boolean> {
    const key = assignmentKey(runActor(run));
    const written = await this.#bucket.update(key, (value) => {
      if (value === undefined) return void this.#listed.delete(key);
      const row = parseStored(key, AssignmentRow, value);
      const fields = change(row);
      return fields && { ...row, ...fields };
    });
    return written !== undefined;
  }

  /** Returns false if the group has moved since it was read. */
  relocate({ id, location: { token } }: Group, change: Partial<Location>): Promise<boolean> {
    return this.update(id, ({ location }) =>
      location?.token === token ? { location: { ...location, ...change } } : undefined,
    );
  }

  /** Each call reads only the rows that have changed. */
  groups(): Promise<Group[]> {
    return this.#oneListAtATime(async () => {
      const request = { filter: recordFilter("assignment"), cursor: this.#cursor, limit: PAGE_SIZE };
      for await (const { key, data, seq } of this.#bucket.rows({ ...request, via: "leader" })) {
        const row = AssignmentRow.safeParse(parseJson(data)).data;
        if (row === undefined) this.#listed.delete(key);
        else this.#listed.set(key, row);
        this.#cursor = seq + 1;
      }
      return groupsOf([...this.#listed.values()]);
    });
  }

  /** The group's first row goes last, so that an interrupted removal is found again. */
  async remove({ id, members }: Group): Promise<void> {
    await this.#bucket.pruneMatching(taskWorkFilter(id));
    const others = members.map(({ run }) => run).filter((run) => run !== id);
    for (const key of [...others, id].map((run) => assignmentKey(runActor(run)))) {
      await this.#bucket.prune(key);
      this.#listed.delete(key);
    }
  }

  /** Throws for a row that cannot be parsed, because a task must not continue without its work. */
  async worktrees(group: string): Promise<StoredWorktree[]> {
    const found = new Map<string, StoredWorktree>();
    const request = { filter: taskWorkFilter(group, "worktree"), limit: PAGE_SIZE, via: "leader" } as const;
    for await (const { key, kind, data } of this.#bucket.rows(request))
      if (kind !== "marker") found.set(key, parseStored(key, StoredWorktree, parseJson(data)));
    return [...found.values()];
  }

  worktree(group: string, name: WorktreeName): Promise<Row<StoredWorktree> | undefined> {
    return this.#bucket.read(worktreeKey(group, name), StoredWorktree);
  }

  /** Throws `conflict` if the row has changed. */
  async putWorktree(group: string, stored: StoredWorktree, ifRevision: number | undefined): Promise<void> {
    await this.#bucket.put(worktreeKey(group, stored.record), stored, { ifRevision });
  }

  async putPack(group: string, bytes: Buffer): Promise<Chunks> {
    const pack = { id: randomUUID(), chunks: Math.ceil(bytes.length / CHUNK_BYTES) };
    try {
      for (const [index, key] of chunkKeys(group, pack).entries()) {
        const base64 = bytes.toString("base64", index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
        await this.#bucket.tryCreate(key, { base64 });
      }
    } catch (thrown) {
      // If this fails too, the chunks are removed with the group.
      await this.removePack(group, pack).catch(() => undefined);
      throw thrown;
    }
    return pack;
  }

  async readPack(group: string, pack: Chunks): Promise<Buffer> {
    const chunks: Buffer[] = [];
    for (const key of chunkKeys(group, pack))
      chunks.push(Buffer.from((await this.#bucket.require(key, ChunkRow)).value.base64, "base64"));
    return Buffer.concat(chunks);
  }

  async removePack(group: string, pack: Chunks): Promise<void> {
    for (const key of chunkKeys(group, pack)) await this.#bucket.prune(key);
  }

  async prompts(group: string, agent: string): Promise<PromptsRow | undefined> {
    return (await this.#bucket.read(workKey(group, "prompts", agent), PromptsRow))?.value;
  }

  async updatePrompts(
    group: string,
    agent: string,
    change: (row?: PromptsRow) => PromptsRow | undefined,
  ): Promise<void> {
    const key = workKey(group, "prompts", agent);
    await this.#bucket.update(key, (value) => change(parseStored(key, PromptsRow.optional(), value)));
  }

  /** Throws if the group has moved since `token` was its current one. */
  async assertCurrent(group: string, token: string): Promise<void> {
    if ((await this.locationOf(group))?.token !== token) throw movedError();
  }

  async #read(actor: string): Promise<AssignmentRow | undefined> {
    return (await this.#bucket.read(assignmentKey(actor), AssignmentRow))?.value;
  }
}

export const movedError = (): Error => notExecuted(ErrorCode.Expired, "the task has moved to another manager");

function groupsOf(rows: readonly AssignmentRow[]): Group[] {
  const groups = new Map<string, Group & { members: AssignmentRow[] }>();
  for (const { run: id, owner, location } of rows)
    if (location !== undefined) groups.set(id, { id, owner, location, members: [] });
  for (const row of rows) groups.get(row.group)?.members.push(row);
  return [...groups.values()];
}

/** `assignments` has the managers and the stored work of runs. */
export type TaskState = SharedState & { readonly assignments: AssignmentStore };

const states = new WeakMap<SharedState, TaskState>();

/** Returns the same store for one space, so that routing and hosting share what it has read. */
export const withAssignments = (state: SharedState): TaskState =>
  states.getOrInsertComputed(state, () => ({ ...state, assignments: new AssignmentStore(state.records) }));
