/**
 * The broker's subject cache is disabled, because each call uses unique subjects and a wildcard subscription (§13.2).
 */
import { connect } from "@nats-io/transport-node";
import { expect, test } from "vitest";
import { NO_SUBJECT_CACHE, serverConfigText } from "../../../services/trust/server-config.ts";
import { freePort, startBroker } from "../../support/broker/nats-server.ts";

const PLACE = {
  host: "127.0.0.1",
  port: 4222,
  storeDir: "/s",
  resolverDir: "/r",
  pidFile: "/p",
  maxPayload: 1_048_576,
};

test.each([
  ["an open broker", PLACE],
  ["an authenticated broker", { ...PLACE, trust: { operatorJwt: "o", systemAccount: "s", systemJwt: "j" } }],
])("%s disables the subject cache", (_what, config) => {
  expect(serverConfigText(config).split("\n")).toContain(NO_SUBJECT_CACHE);
});

test.each([
  ["published subjects are cached by default", [], true],
  ["nothing is cached when the cache is disabled", [NO_SUBJECT_CACHE], false],
])("%s", async (_what, lines, keeps) => {
  const monitor = await freePort();
  const broker = await startBroker({ lines: [`http: "127.0.0.1:${monitor}"`, ...lines] });
  try {
    const nc = await connect({ servers: broker.url });
    nc.subscribe("a.>", { callback: () => undefined });
    for (let n = 0; n < 50; n += 1) nc.publish(`a.${n}`);
    await nc.flush();
    const subsz = (await (await fetch(`http://127.0.0.1:${monitor}/subsz`)).json()) as { readonly num_cache: number };
    expect(subsz.num_cache >= 50).toBe(keeps);
    expect(subsz.num_cache === 0).toBe(!keeps);
    await nc.close();
  } finally {
    await broker.stop();
  }
});
