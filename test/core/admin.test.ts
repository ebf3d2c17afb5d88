/** Errors of the JetStream library keep Cotal's codes and outcomes, and it sends only the request that was asked for. */
import { connect } from "@nats-io/transport-node";
import { expect, onTestFinished, test } from "vitest";
import { ApiCode, apiNumber } from "../../shared/core/broker/errors.ts";
import { streamInfo } from "../../shared/core/broker/streams/ensure.ts";
import { ownBroker } from "../support/broker/own-broker.ts";
import { failure } from "../support/refusal.ts";

const ALLOWED = "$JS.API.STREAM.INFO.A";

/** Connects to a broker without JetStream, on which the test itself may answer. */
async function connection() {
  const permissions = `permissions: { publish: ["${ALLOWED}", "_INBOX.>"] }`;
  const { url } = await ownBroker({
    config: (port) =>
      `listen: "127.0.0.1:${port}"\nauthorization { users: [{ user: u, password: p, ${permissions} }] }`,
  });
  const nc = await connect({ servers: url, user: "u", pass: "p" });
  onTestFinished(() => nc.close());
  return nc;
}

test("no responders means unavailable, and a denied request fails without waiting", async () => {
  const nc = await connection();
  expect(await failure(streamInfo(nc, "A"))).toMatchObject({ code: "unavailable", outcome: "not-executed" });
  expect(await failure(streamInfo(nc, "B"))).toMatchObject({ code: "permission-denied", outcome: "not-executed" });
});

test.each([
  [ApiCode.StreamNotFound, 404, "not-found"],
  [10008, 503, "unavailable"],
  [10039, 503, "unavailable"],
])("the broker's error %i keeps its number", async (number, status, code) => {
  const nc = await connection();
  const response = JSON.stringify({ error: { code: status, err_code: number, description: "refused" } });
  nc.subscribe(ALLOWED, { callback: (_, message) => void message.respond(response) });
  const error = await failure(streamInfo(nc, "A"));
  expect(error).toMatchObject({ code, outcome: "not-executed", message: "inspect stream A: refused" });
  expect(apiNumber(error)).toBe(number);
});
