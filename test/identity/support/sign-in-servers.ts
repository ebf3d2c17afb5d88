/**
 * A dedicated broker, exchange and callout for one sign-in test. These tests mostly wait for expiry or reconnects, and
 * isolation lets them run concurrently.
 */
import type { TestContext } from "vitest";
import { type CalloutBroker, startCalloutBroker } from "./callout-broker.ts";
import { type RunningResponder, startResponder } from "../../support/broker/callout-responder.ts";
import { type SmallExchange, startSmallExchange } from "./small-exchange.ts";

export type SignInServers = {
  readonly broker: CalloutBroker;
  readonly exchange: SmallExchange;
  /** Resumes answering the callout after a broker restart or `away`. It is initially running. */
  readonly respond: () => Promise<void>;
  /** Stops answering the callout until `respond`. */
  readonly stopResponding: () => Promise<void>;
};

/** Stops when the test ends, after any cleanup that the test registers later. */
export async function startSignInServers({
  onTestFinished,
}: Pick<TestContext, "onTestFinished">): Promise<SignInServers> {
  const broker = await startCalloutBroker();
  onTestFinished(() => broker.end());
  const exchange = await startSmallExchange(broker.space("main"));
  onTestFinished(() => exchange.stop());
  let responder: RunningResponder | undefined;
  const respond = async (): Promise<void> => {
    const { by } = broker.space("main");
    responder = await startResponder(await broker.responder("main"), { by, answer: exchange.answer, forgetful: true });
  };
  await respond();
  return { broker, exchange, respond, stopResponding: async () => responder?.stop() };
}
