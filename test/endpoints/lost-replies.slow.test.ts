/** A caller without retries gets its reply although a connection is cut, and a write runs once. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { until } from "../support/until.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../support/workflows/workflow-space.ts";
import { createLedgerService, pastClockMargin } from "./support/ledger-service.ts";

let space: WorkflowSpace;

beforeAll(async () => {
  space = await startWorkflowSpace("workflow");
});
afterAll(() => space.stop());

/** Three instances and a caller, of which one side connects through the link. */
async function setUp(side: string) {
  const link = await startLink(space.port);
  const service = await createLedgerService(space);
  const hosts = [];
  for (let n = 0; n < 3; n += 1) hosts.push(await service.start(side === "service" ? { url: link.url } : {}));
  const session = await service.caller(side === "caller" ? { url: link.url } : {});
  for (const command of ["put", "get"]) await session.endpoints.resolve(service.endpoint, command);
  const call = (command: string, text: string, options = {}) =>
    session.endpoints.call(service.endpoint, command, { text }, { deadlineMs: 40_000, ...options });
  const lose = async (...texts: string[]): Promise<void> => {
    await until("the link has the messages", () => texts.every((text) => link.stalledText().includes(text)));
    link.cut();
  };
  return { link, service, hosts, session, call, lose };
}

test.each(["caller", "service"])("a reply that is lost on the %s's side is fetched", async (side) => {
  const { link, service, call, lose } = await setUp(side);
  const release = service.hold("payment");
  const calling = call("put", "payment");
  await service.untilExecuted("payment");
  link.stall();
  release();
  await lose("payment");
  expect((await calling).data).toEqual({ text: "payment" });
  expect(service.executed).toEqual(["payment"]);
});

test.each(["caller", "service"])("requests that are lost on the %s's side are sent again", async (side) => {
  const { link, service, hosts, call, lose } = await setUp(side);
  await hosts[0].drain();
  await pastClockMargin();
  // The reply to an earlier call with the same id must not be taken for this one's.
  await call("put", "earlier", { requestId: "same" });
  link.stall();
  const calls = [call("put", "payment"), call("put", "refund", { requestId: "same" }), call("get", "balance")];
  await lose("payment", "refund", "balance");
  expect((await Promise.all(calls)).map(({ data }) => data.text)).toEqual(["payment", "refund", "balance"]);
  await call("put", "later", { requestId: "same" });
  expect(service.executed.toSorted()).toEqual(["balance", "earlier", "later", "payment", "refund"]);
});

test.each(["joined", "taken over"])(
  "W134.01 a withdrawn write does not run when it reaches an instance that has %s since",
  async (how) => {
    const link = await startLink(space.port);
    const service = await createLedgerService(space);
    const first = await service.start();
    const session = await service.caller({ url: link.url });
    const put = (text: string) => session.endpoints.call(service.endpoint, "put", { text }, { deadlineMs: 40_000 });
    await pastClockMargin();
    await put("earlier");
    link.stall();
    const calling = put("payment");
    await until("the link has the request", () => link.stalledText().includes("payment"));
    const deliverOriginal = link.holdBack();
    expect((await calling).data).toEqual({ text: "payment" });

    await first.drain();
    const results: string[] = [];
    const onServed = ({ result }): number => results.push(result);
    await service.start({ onServed, ...(how === "taken over" && { instanceId: first.instanceId }) });
    const answers = deliverOriginal();
    await until("the new instance has answered the original", () => answers().includes('"ok":'));
    expect(service.executed).toEqual(["earlier", "payment"]);
    // The caller has not heard of the new instance either, but is still waiting for this call.
    expect((await put("later")).data).toEqual({ text: "later" });
    expect(service.executed).toEqual(["earlier", "payment", "later"]);
    expect(new Set(results)).toEqual(new Set(["ok"]));
  },
);

test.each(["stopped", "restarted"])("the outcome stays unknown if the instance that ran it has %s", async (fate) => {
  const link = await startLink(space.port);
  const service = await createLedgerService(space);
  const [first] = [await service.start(), await service.start()];
  const session = await service.caller({ url: link.url });
  await pastClockMargin();
  const release = service.hold("payment");
  const options = { deadlineMs: 12_000, instance: first.instanceId };
  const calling = session.endpoints.call(service.endpoint, "put", { text: "payment" }, options).catch((error) => error);
  await service.untilExecuted("payment");
  link.block(true);
  release();
  await first.drain();
  if (fate === "restarted") await service.start({ instanceId: first.instanceId });
  link.block(false);
  expect(await calling).toMatchObject({ code: "deadline-exceeded", outcome: "unknown" });
  expect(service.executed).toEqual(["payment"]);
});

test("a run fetches a reply that its service could not send", async () => {
  const { link, service, session, lose } = await setUp("service");
  const release = service.hold("payment");
  const { runId } = await runsOf(session).start({ source: service.program("put", { text: "payment" }) });
  await service.untilExecuted("payment");
  link.stall();
  release();
  await lose("payment");
  expect(await runsOf(session).result(runId)).toMatchObject({ state: "completed", output: { text: "payment" } });
  expect(service.executed).toEqual(["payment"]);
});

test("a daemon's lost reply is fetched", async () => {
  const { link, session, lose } = await setUp("caller");
  await runsOf(session).list();
  const daemon = space.pid("workflow");
  process.kill(daemon, "SIGSTOP");
  const args = { source: "cotal.output(95);" };
  const starting = session.call("workflow", "run-start", args, { deadlineMs: 40_000 });
  await until("the request is sent", () => link.forwardedText().includes(args.source));
  link.stall();
  process.kill(daemon, "SIGCONT");
  await lose("runId");
  expect((await runsOf(session).result((await starting).data.runId)).output).toBe(95);
});
