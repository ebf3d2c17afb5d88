/**
 * The layout of a space's files in its object store.
 *
 * Each upload is one object in the standard layout (ADR-20): its chunks, and a record. The stream also has an index of
 * empty messages, by digest and reader. The index only finds a record, and the record decides who may read.
 */
import { z } from "zod";
import { objectChunks, objectIndex, objectMeta } from "../../core/contract/broker-subjects.ts";
import { digestHex } from "../../core/contract/canonical.ts";
import { encodeJson, parseJson } from "../../core/contract/json.ts";
import { filesBucket } from "../../core/contract/names.ts";
import { count } from "../../endpoints/contract/schema/documents.ts";
import { FILE_CHUNK_BYTES } from "./files.ts";
import { Destination } from "./recipients-shapes.ts";

/** `owner` is the uploader's, whose quota the file uses. */
export type FileRef = { readonly owner: string; readonly id: string };

export const StoredFile = z.object({
  owner: z.string(),
  id: z.string(),
  digest: z.string(),
  size: count,
  chunks: count,
  /** The stream sequence of the last verified chunk. Later chunks are not part of the file. */
  lastSeq: count,
  /** The uploader, as `owner.actor`. */
  from: z.string(),
  fromUid: z.string(),
  to: Destination,
  /** The lifecycle of a direct message's recipient. An open space has none. */
  toUid: z.string().optional(),
});
export type StoredFile = z.infer<typeof StoredFile>;

/** The object store uses base64url with padding. */
const paddedBase64Url = (bytes: Buffer): string => bytes.toString("base64").replaceAll("+", "-").replaceAll("/", "_");

function readerTokens(reader: Destination): string {
  if (reader.kind === "dm") return `actor.${reader.to}`;
  return reader.kind === "ask" ? `role.${reader.role}` : `channel.${reader.channel}`;
}

export function fileSubjects(space: string) {
  const bucket = filesBucket(space);
  return {
    allChunks: objectChunks(bucket, ">"),
    allRecords: objectMeta(bucket, ">"),
    allIndex: objectIndex(bucket, ">"),
    chunks: ({ owner, id }: FileRef) => objectChunks(bucket, `${owner}.${id}`),
    chunksOfOwner: (owner: string) => objectChunks(bucket, `${owner}.*`),
    record: (id: string) => objectMeta(bucket, paddedBase64Url(Buffer.from(id))),
    /** A file is indexed for its uploader and for its destination. A role's file also has an entry that counts its chunks. */
    indexEntries: ({ digest, id, from, to, chunks }: StoredFile): string[] => {
      const keys = new Set([readerTokens({ kind: "dm", to: from }), readerTokens(to)]);
      if (to.kind === "ask") keys.add(`sent.${to.role}.${from}.${chunks}`);
      return [...keys].map((key) => objectIndex(bucket, `${digestHex(digest)}.${id}.${key}`));
    },
    /** Names a request that carries the file. Unlike the other entries, it has a payload. */
    link: ({ digest, id }: StoredFile, name: string) => objectIndex(bucket, `${digestHex(digest)}.${id}.link.${name}`),
    indexOfSent: (role: string, from: string) => objectIndex(bucket, `*.*.sent.${role}.${from}.*`),
    indexOfActor: (address: string) => objectIndex(bucket, `*.*.${readerTokens({ kind: "dm", to: address })}`),
    indexOfFile: (id: string) => objectIndex(bucket, `*.${id}.>`),
    /** A reader's channel may be a pattern. Without a reader, it matches every file with the digest. */
    indexOfDigest: (digest: string, reader?: Destination) =>
      objectIndex(bucket, `${digestHex(digest)}.*.${reader === undefined ? ">" : readerTokens(reader)}`),
  };
}

export function fileOfChunks(subject: string): FileRef {
  const [owner = "", id = ""] = subject.split(".").slice(3);
  return { owner, id };
}

export const fileIdOfIndex = (subject: string): string => subject.split(".")[4] ?? "";

/** Of an entry that `indexOfSent` matches. */
export const chunksOfIndex = (subject: string): number => Number(subject.split(".").at(-1));

const objectInfo = (space: string, { owner, id }: FileRef) => ({
  name: id,
  bucket: filesBucket(space),
  nuid: `${owner}.${id}`,
  options: { max_chunk_size: FILE_CHUNK_BYTES },
});

export function encodeFileRecord(space: string, file: StoredFile): Uint8Array {
  const digest = `SHA-256=${paddedBase64Url(Buffer.from(digestHex(file.digest), "hex"))}`;
  return encodeJson({ ...objectInfo(space, file), size: file.size, chunks: file.chunks, digest, cotal: file });
}

export const encodeRemovedRecord = (space: string, ref: FileRef): Uint8Array =>
  encodeJson({ ...objectInfo(space, ref), size: 0, chunks: 0, deleted: true });

const FileRecord = z.object({ cotal: StoredFile.optional() });

/** Returns `undefined` for a removed file. Throws if the record is malformed. */
export const decodeFileRecord = (data: Uint8Array): StoredFile | undefined => FileRecord.parse(parseJson(data)).cotal;
