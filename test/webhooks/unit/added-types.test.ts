import { join } from "node:path";
import { expect, test } from "vitest";
import { readWebhook } from "../../../cli/webhooks/notify/destinations.ts";
import { readOutbox } from "../../../cli/webhooks/notify/outbox.ts";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { scratchDirectory } from "../../upgrade/release.ts";

test("a webhook of 0.9.0 keeps all of its chosen types", () => {
  const location = { state: scratchDirectory(), space: "main" };
  const stored = { url: "http://127.0.0.1:1/", since: 1, events: ["run.failed"], addedEvents: ["run.stuck"] };
  writePrivate(webhookPaths(location).webhook, JSON.stringify(stored));
  expect(readWebhook(location)).toEqual({ url: stored.url, since: 1, events: ["run.failed", "run.stuck"] });
});

test("a notification that 0.9.0 has queued keeps its type", () => {
  const file = join(scratchDirectory(), "outbox.json");
  const event = { type: "test", key: "k", at: 1, summary: "Stuck.", command: "run list", path: "/", data: {} };
  const queue = [
    { id: "1", queuedAt: 1, event, addedType: "run.stuck" },
    { id: "2", queuedAt: 1, event },
  ];
  writePrivate(file, JSON.stringify({ since: 1, runsAfter: 1, known: {}, queue }));
  expect(readOutbox(file, { since: 1 })?.queue.map((each) => each.event.type)).toEqual(["run.stuck", "test"]);
});
