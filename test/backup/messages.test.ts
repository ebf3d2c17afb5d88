import { TimeoutError, connect } from "@nats-io/transport-node";
import { expect, onTestFinished, test, vi } from "vitest";
import { storedMessages } from "../../shared/backup/messages.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { ownBroker } from "../support/broker/own-broker.ts";

test("a read that times out is retried at the same sequence", async () => {
  const nc = await connect({ servers: (await ownBroker()).url });
  onTestFinished(() => nc.close());
  const options = { timeout: 20_000 };
  await nc.request("$JS.API.STREAM.CREATE.POSTS", JSON.stringify({ name: "POSTS", subjects: ["post"] }), options);
  for (const text of ["a", "b", "c"]) await nc.request("post", text, options);

  const request = vi.spyOn(nc, "request").mockRejectedValueOnce(new TimeoutError());
  const sequences = [];
  for await (const { seq } of storedMessages(nc, "POSTS", 1, 3)) sequences.push(seq);
  expect(sequences).toEqual([1, 2, 3]);
  expect(request).toHaveBeenCalledTimes(4);
});

test("rows that are overwritten throughout the read are each returned once", async () => {
  const nc = await connect({ servers: (await ownBroker()).url });
  onTestFinished(() => nc.close());
  const options = { timeout: 20_000 };
  const config = { name: "KV_rows", subjects: ["$KV.rows.>"], max_msgs_per_subject: 1 };
  await nc.request("$JS.API.STREAM.CREATE.KV_rows", JSON.stringify(config), options);
  const subjects = Array.from({ length: 200 }, (_, index) => `$KV.rows.${100 + index}`);
  const writeAll = () => Promise.all(subjects.map((subject) => nc.request(subject, "{}", options)));
  await writeAll();

  const seen: string[] = [];
  for await (const { subject } of currentRows(nc, "rows", ">")) {
    if (seen.push(subject) % 50 === 1) await writeAll();
  }
  expect(seen.toSorted()).toEqual(subjects);
});
