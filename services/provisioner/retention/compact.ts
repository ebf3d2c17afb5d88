/**
 * Makes the broker drop removed messages from a stream's newest file. It compacts a file only once that is full, and
 * less than half of it is in use. So this fills the file with messages, and removes them again.
 *
 * Invariant: at most three of those messages exist at once, and the next call removes what an interrupted one has left.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { LASTING_MARKER, removeMessage } from "../../../shared/core/broker/storage/remove.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { StreamWithText } from "../../../shared/spaces/contract/cleaned-streams.ts";

type Written = { readonly subject: string; readonly seq: number };

const MIB = 2 ** 20;
const HEADER_BYTES = 1024;
/** If the file has such an earlier message, the broker compacts it at once. Otherwise it does so within two minutes. */
const ANCHOR = new Uint8Array();

export async function compactNewestFile(nc: NatsConnection, { stream, anchor, filler }: StreamWithText): Promise<void> {
  const { config, lastSeq } = await streamState(nc, stream);
  if (lastSeq === 0) return;
  const hasOnePerSubject = config.max_msgs_per_subject === 1;
  const fileBytes = hasOnePerSubject || config.retention === "workqueue" ? 4 * MIB : 8 * MIB;
  const data = new Uint8Array(Math.min(MIB, nc.info?.max_payload ?? MIB) - HEADER_BYTES);
  const write = async (subject: string, content: Uint8Array): Promise<Written> => {
    const options = hasOnePerSubject ? LASTING_MARKER : undefined;
    return { subject, seq: (await createWriter({ nc }).append(stream, subject, content, options)).seq };
  };
  const remove = (written: Written): Promise<void> => removeMessage(nc, config, written);

  // A lasting marker needs no such step, because the next one replaces it.
  for (const filter of hasOnePerSubject ? [] : [filler, anchor])
    for await (const leftover of entriesAfter(nc, { stream, filter, after: 0 })) await remove(leftover);
  const anchored = await write(anchor, ANCHOR);
  let previous = await write(filler, data);
  for (let bytes = data.length; bytes <= fileBytes; bytes += data.length) {
    const next = await write(filler, data);
    if (!hasOnePerSubject) await remove(previous);
    previous = next;
  }
  await remove(previous);
  await remove(anchored);
}
