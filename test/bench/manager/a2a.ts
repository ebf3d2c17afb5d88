/** `a2a`: a request to an A2A agent that answers at once, beside the official client's direct call to the same server. */
import { ClientFactory } from "@a2a-js/sdk/client";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { startA2aServer } from "../../agents/a2a/server.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { type Report, benchLine, median } from "../support/line.ts";
import { proportionalMiB } from "../support/resident.ts";
import { inTurn } from "../support/rounds.ts";

const [ROUNDS, REQUESTS, MEMBERS] = [5, 30, 50];

async function medianMs(call: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  while (times.length < REQUESTS) {
    const startedAt = performance.now();
    await call();
    times.push(performance.now() - startedAt);
  }
  return median(times);
}

export async function a2a(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const server = await startA2aServer();
  cleanup.defer(server.stop);
  server.card.supportedInterfaces[0].url = server.url;
  const space = await startManagedSpace({ COTAL_MANAGER_CAPACITY: String(MEMBERS) });
  cleanup.defer(space.stop);
  space.writePersona("member", "agent: a2a", `url: ${server.url}`, "maxTurnsPerHour: 10000");
  const ask = async (agent: string): Promise<void> => {
    const { state, text } = await (await space.session.request({ agent }, "hello")).result();
    if (state !== "answered") throw new Error(text);
  };
  const addMember = async (name: string): Promise<number> => {
    const { runnerPid } = await space.agents.spawn({ persona: "member", name });
    await ask(name);
    return Number(runnerPid);
  };

  const [first, ...others] = Array.from({ length: MEMBERS }, (_, index) => `member${index}`);
  const pids = [await addMember(first)];
  const client = await new ClientFactory().createFromUrl(server.url);
  const parts = [{ content: { $case: "text", value: "hello" } }];
  const direct = () => client.sendMessage({ message: { messageId: crypto.randomUUID(), role: 1, parts } });
  const { ours, bare } = await inTurn(
    ROUNDS,
    () => medianMs(() => ask(first)),
    () => medianMs(direct),
  );
  const latency = { metric: "request_p50", unit: "ms" };
  report(benchLine("a2a", latency, ours, bare), latency);

  pids.push(...(await mapConcurrent(others, 2, addMember)));
  const memory = { metric: "member_memory", unit: "MiB", note: `PSS of each of ${MEMBERS} runners, after a request` };
  report(benchLine("a2a", memory, pids.map(proportionalMiB)), memory);
}
