/**
 * `service-call`: a signed-in client calls a service in a space under `cotal up`, beside `nc.request` on a broker without
 * accounts. `call` instead times the parts of a call, without a space.
 */
import { fork } from "node:child_process";
import { join } from "node:path";
import { connect as dial } from "@nats-io/transport-node";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { startBroker } from "../../support/broker/nats-server.ts";
import { startLocalSpace } from "../../support/spaces/local-space.ts";
import { ask, endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";
import { CALL_SIZES, p50, rate } from "./call.ts";
import { bareCall } from "./call-bare.ts";
import { COMMAND, ENDPOINT, TEXT } from "./call-contract.ts";

/** The most that a service takes from one caller by default. */
const IN_FLIGHT = 32;

type Call = () => Promise<unknown>;

export async function serviceCall(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startLocalSpace();
  cleanup.defer(space.stop);
  const bareBroker = await startBroker();
  cleanup.defer(bareBroker.stop);
  await space.json("actor", "grant", "caller", "--capability", ENDPOINT);
  await space.json("actor", "grant", "echo", "--capability", "serve");
  await space.json("endpoint", "assign", ENDPOINT, "--owner", "me");
  const service = fork(join(import.meta.dirname, "echo-service.ts"), [space.url, space.state, bareBroker.url]);
  cleanup.defer(() => endChild(service));
  await ask(service, "start", {});
  // A client may call only the services that were registered when it signed in.
  const credentials = signedIn({ actor: "caller", state: space.state });
  const session = await connect({ servers: [space.url], credentials });
  cleanup.defer(session.close);
  const nc = await dial({ servers: bareBroker.url, noAsyncTraces: true });
  cleanup.defer(() => nc.close());

  const compare = async (about: Metric, measure: (call: Call) => Promise<number>): Promise<void> => {
    const { ours, bare } = await inTurn(
      CALL_SIZES.rounds,
      () => measure(() => session.endpoints.call(ENDPOINT, COMMAND, { text: TEXT })),
      () => measure(() => bareCall(nc)),
    );
    report(benchLine("service-call", about, ours, bare), about);
  };
  const concurrent = { metric: "call_rate", unit: "1/s", note: `${IN_FLIGHT} at once` };
  await compare(concurrent, (call) => rate(CALL_SIZES.rate, call, IN_FLIGHT));
  await compare({ metric: "call_p50", unit: "ms" }, (call) => p50(CALL_SIZES.latency, call));
}
