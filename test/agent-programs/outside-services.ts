/** Runs GitHub's stand-in and a receiver of notifications in an offline machine's network, on behalf of a test. */
import { deliverAsGitHub, startReceiver } from "../webhooks/support/webhooks.ts";

const receiver = await startReceiver();
const operations = {
  url: () => receiver.url,
  notifications: () => receiver.received.map(({ body }) => body),
  deliver: deliverAsGitHub,
};

const answer = async ([name, ...args]) => process.send(await operations[name](...args));

process.on("message", (request) => void answer(request));
process.on("disconnect", receiver.close);
process.send("ready");
