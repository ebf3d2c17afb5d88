/** A run's write to a healthy service happens once, and the run completes, however its host stops. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { createLedgerService, pastClockMargin } from "../endpoints/support/ledger-service.ts";
import { matching, withDaemons } from "../support/programs/cli.ts";
import { until } from "../support/until.ts";
import { interceptSteps } from "../support/workflows/workflow-host.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

let space: WorkflowSpace;

async function startWrite(instances = 2) {
  const service = await createLedgerService(space);
  const hosts = [];
  for (let n = 0; n < instances; n += 1) hosts.push(await service.start());
  const runs = runsOf(await service.caller());
  await pastClockMargin();
  const release = service.hold("payment");
  const { runId } = await runs.start({ source: service.program("put", { text: "payment" }) });
  const result = async () => runsOf(await service.caller()).result(runId);
  const expectOnce = async (): Promise<void> => {
    expect(await result()).toMatchObject({ state: "completed", output: { text: "payment" } });
    expect(service.executed).toEqual(["payment"]);
  };
  return { service, hosts, runId, release, result, expectOnce, untilSent: () => service.untilExecuted("payment") };
}

describe("a host process", () => {
  beforeAll(async () => {
    space = await startWorkflowSpace("workflow");
  });
  afterAll(() => space.stop());

  const hostLog = (): string => readFileSync(join(space.state, "logs", "workflow.log"), "utf8");

  test.each(["SIGKILL", "SIGTERM"])("gets %s during a write that outlasts it", async (signal) => {
    const { release, expectOnce, untilSent } = await startWrite();
    await untilSent();
    const pid = space.pid("workflow");
    process.kill(pid, signal);
    await until("the host has been replaced", () => ![0, pid].includes(space.pid("workflow")));
    await sleep(5000);
    release();
    await expectOnce();
    expect(hostLog()).not.toContain("COTAL_DRAIN_MS");
  });

  test("is killed three times while eight runs write in a loop", async () => {
    const service = await createLedgerService(space);
    for (let n = 0; n < 2; n += 1) await service.start();
    const runs = runsOf(await service.caller());
    await pastClockMargin();
    const source = `for (let n = 0; n < 150; n += 1) {
      await cotal.call("${service.endpoint}", "put", { text: cotal.input + n }, { name: "put" });
    }`;
    const started = await Promise.all("a b c d e f g h".split(" ").map((input) => runs.start({ source, input })));
    for (const writes of [100, 400, 700]) {
      await until(`${writes} writes are done`, () => service.executed.length >= writes);
      const pid = space.pid("workflow");
      process.kill(pid, "SIGKILL");
      await until("the host has been replaced", () => ![0, pid].includes(space.pid("workflow")));
    }
    for (const { runId } of started) expect(await runs.result(runId)).toMatchObject({ state: "completed" });
    expect([service.executed.length, new Set(service.executed).size]).toEqual([1200, 1200]);
  }, 120_000);

  test("stops with cotal down, and the write ends before cotal up", async () => {
    const { release, expectOnce, untilSent } = await startWrite();
    await untilSent();
    await space.json("down");
    release();
    await space.up([withDaemons("workflow")]);
    await expectOnce();
    expect(hostLog()).not.toContain("COTAL_DRAIN_MS");
  });

  test("waits for a 12 s write if COTAL_DRAIN_MS allows it, so the service may stop too", async () => {
    await space.json("down");
    await space.up([withDaemons("workflow")], { COTAL_DRAIN_MS: "30000" });
    const { hosts, release, expectOnce, untilSent } = await startWrite(1);
    await untilSent();
    await Promise.all([space.json("down"), hosts[0].drain(), sleep(12_000).then(release)]);
    await space.up([withDaemons("workflow")]);
    await expectOnce();
  }, 120_000);
});

describe("the next driver", () => {
  beforeAll(async () => {
    space = await startWorkflowSpace();
  });
  afterAll(() => space.stop());

  async function openHost(settings = {}) {
    const host = await space.openHost(settings);
    onTestFinished(host.close);
    return host;
  }

  test("sends a write that was journalled but not sent, and the stalled driver does not repeat it", async () => {
    const [journalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const stall = async (append: () => Promise<number>): Promise<number> => {
      const seq = await append();
      journalled.resolve();
      await resumed.promise;
      return seq;
    };
    const first = await openHost({ wrapJournal: (writer) => interceptSteps(writer, stall) });
    const { runId, release, expectOnce, untilSent } = await startWrite();
    await journalled.promise;
    const { host } = await openHost();
    await host.table.update(runId, () => ({ host: "unreachable" }));
    await untilSent();
    resumed.resolve();
    await first.close();
    release();
    await expectOnce();
  });

  test("fetches the reply from a service that is draining", async () => {
    const first = await openHost({ drainMs: 1000 });
    const { hosts, release, expectOnce, untilSent } = await startWrite(1);
    await untilSent();
    const draining = hosts[0].drain();
    await first.close();
    await openHost();
    await sleep(5000);
    release();
    await draining;
    await expectOnce();
  });

  test("reports an unknown outcome if the service has restarted too", async () => {
    const first = await openHost({ drainMs: 1000 });
    const { service, hosts, release, result, untilSent } = await startWrite(1);
    await untilSent();
    await first.close();
    release();
    await hosts[0].drain();
    await service.start({ instanceId: hosts[0].instanceId });
    await openHost();
    expect(await result()).toMatchObject({ state: "failed", error: { message: matching(/outcome is unknown/) } });
    expect(service.executed).toEqual(["payment"]);
  });
});
