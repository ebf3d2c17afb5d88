/** A session's stream ends, instead of hanging or buffering, when its peer's frames are lost or exceed the window. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { FrameStream } from "../../shared/delegation/client/frame-stream.ts";
import { ViewerFrame } from "../../shared/delegation/contract/sessions.ts";
import { startBroker } from "../support/broker/nats-server.ts";

let broker: Awaited<ReturnType<typeof startBroker>>;
beforeAll(async () => {
  broker = await startBroker();
});
afterAll(() => broker.stop());

const numbered = (...sequences: number[]): object[] => sequences.map((seq) => ({ k: "ready", seq }));

test.for<[string, object[], string, number]>([
  ["a full window", numbered(1, 2, 3, 4), "process-exit", 4],
  ["more than the window", numbered(1, 2, 3, 4, 5), "disconnected", 4],
  ["a gap", numbered(1, 3), "disconnected", 1],
  ["a lost last frame", [...numbered(1), { k: "ack", consumed: 0, sent: 2 }], "disconnected", 1],
  ["an invalid frame", [{ k: "resize", cols: 0, rows: 0, seq: 1 }], "disconnected", 0],
  ["a stray publish acknowledgement", [{ stream: "CHAT", seq: 9 }], "process-exit", 0],
])("W136H.11 receiving %s", async ([, frames, reason, delivered]) => {
  const reconnect = { kind: "single", attempts: 3 } as const;
  const connection = await openConnection({
    servers: [broker.url],
    name: "test",
    inboxPrefix: "_INBOX_test",
    reconnect,
  });
  const stream = new FrameStream({ connection, sendOn: "out", receiveOn: "in", incoming: ViewerFrame, window: 4 });
  for (const frame of [...frames, { k: "end", reason: "process-exit" }])
    connection.nc.publish("in", JSON.stringify(frame));
  expect(await stream.closed).toBe(reason);
  let count = 0;
  for await (const _ of stream.frames()) count += 1;
  expect(count).toBe(delivered);
});
