/**
 * The commands that move the bytes of `artifact` parts (§5) to and from the space's object store.
 *
 * All changes are steps of one command, because each command adds a permission to every member's credential.
 */
import { z } from "zod";
import { DIGEST } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, read, write } from "../../endpoints/contract/builtin.ts";
import { count } from "../../endpoints/contract/schema/documents.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { Destination } from "./recipients-shapes.ts";

/** A chunk fits a client's payload limit, even as base64. */
export const FILE_CHUNK_BYTES = 128 * 1024;
export const MAX_CHUNK_TEXT = Math.ceil(FILE_CHUNK_BYTES / 3) * 4;

/** Error detail: a file exceeds the size limit or a quota, so waiting does not help. */
export const FILE_LIMIT = "ai.cotal.file-limit";

const id = z.string().regex(/^[0-9a-f]{32}$/);
const digest = z.string().regex(DIGEST);

/** Each step is safe to repeat. `upload` is a random id that the caller chooses. */
export const FileWriteArgs = z.discriminatedUnion("step", [
  /**
   * Adds a chunk. `after` is the `seq` of the previous chunk, or 0. `minSize` is the least that the file's size can be,
   * so that a file that is too large is refused early. An empty file has one empty chunk.
   */
  z.strictObject({
    step: z.literal("append"),
    upload: id,
    after: count,
    minSize: count,
    base64: z.string().max(MAX_CHUNK_TEXT),
  }),
  /** Verifies the chunks, and makes the file readable. */
  z.strictObject({ step: z.literal("finish"), upload: id, digest, to: Destination }),
  z.strictObject({ step: z.literal("abort"), upload: id }),
  /** Removes every file with this digest that the caller has uploaded. */
  z.strictObject({ step: z.literal("remove"), digest }),
]);
export type FileWriteArgs = z.infer<typeof FileWriteArgs>;
export type FileStep<Step> = Extract<FileWriteArgs, { step: Step }>;

/** `append` returns `seq`, and `remove` the number of files `removed`. */
export const FileWriteAnswer = z.object({ seq: count.optional(), removed: count.optional() });
export type FileWriteAnswer = z.infer<typeof FileWriteAnswer>;

/** A position in one stored file. It grants no access. */
const FileCursor = z.strictObject({ file: id, after: count });
export const FileReadArgs = z.strictObject({ digest, cursor: FileCursor.optional() });
export type FileReadArgs = z.infer<typeof FileReadArgs>;

/** One chunk. The last has no `cursor`. */
export const FileReadAnswer = z.object({ base64: z.string(), cursor: FileCursor.optional() });
export type FileReadAnswer = z.infer<typeof FileReadAnswer>;

/** Sizes are as the quota counts them. `spaceBytes` is the limit of `bytes`. `owners` lists the largest first. */
export const FileUsage = z.object({
  files: count,
  bytes: count,
  quotaBytes: count,
  spaceBytes: count,
  owners: z.array(z.object({ owner: z.string(), bytes: count })),
});
export type FileUsage = z.infer<typeof FileUsage>;

export const FILES_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Delivery,
  urn: "ai.cotal.files.v1",
  revision: 1,
  commands: [
    write("file-write", FileWriteArgs, FileWriteAnswer, { callers: ["agent"], isRecent: true }),
    read("file-read", FileReadArgs, FileReadAnswer, {
      callers: ["agent", "observer", "admin"],
      isRecent: true,
      servedBy: "delivery-reader",
    }),
    read("file-usage", z.strictObject({}), FileUsage, { callers: ["operator"] }),
  ],
});
