/** What `cotal doctor` and the console say about roles, agents and publications whose requests fail or wait. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { operatorReport } from "../../cli/console/commands/console.ts";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import { createOutput } from "../../cli/core/output/output.ts";
import { CHECK_NAMES } from "../../cli/spaces/doctor/check-list.ts";
import { HEALTH } from "../../console/server/api/health.ts";
import { whenAborted } from "../../shared/core/async/wait.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import type { RequestHandler, RequestTarget, Session } from "../../shared/sdk/index.ts";
import { clientOf, issueToken, messageOf } from "../a2a/support.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";

const POLL = { timeout: 60_000, interval: 500 };

let space: LocalSpace;
let alice: Session;

beforeAll(async () => {
  space = await createLocalSpace();
  await space.up([withDaemons("workflow", "manager", "a2a")], {
    COTAL_DELIVERY_REQUEST_STUCK_SECONDS: "5",
    COTAL_DELIVERY_REQUEST_SLOW_SECONDS: "thorough=1",
  });
  alice = await space.sessions.own({ credentials: signedIn({ actor: "alice", state: space.state }) });
});
afterAll(() => space.stop());

const solveUnlessBad: RequestHandler = ({ text }) => {
  if (text === "bad") throw new Error("no such order");
  return { text: "solved", usage: { cost: { amount: 0.25, currency: "USD" } } };
};

async function holderOf(role: string): Promise<Session> {
  await space.json("actor", "grant", role, "--role", role);
  const session = await space.sessions.own({ credentials: signedIn({ actor: role, state: space.state }), role });
  session.onRequest(solveUnlessBad, { concurrency: 8 });
  return session;
}

const ask = (count: number, to: RequestTarget, text: string) =>
  Promise.all(Array.from({ length: count }, async () => (await alice.request(to, text)).result()));

const consoleReport = () => operatorReport(resolveTarget({ state: space.state }), createOutput(true));
const problems = async (): Promise<string[]> =>
  (await consoleReport()).findings.filter(({ check }) => check === "requests").map(({ message }) => message);

async function doctor(...flags: string[]) {
  const { code, items } = await space.run("doctor", "--json", ...flags);
  const messages = items().flatMap(({ kind, message }) => (kind === "finding" ? String(message) : []));
  return { code, messages, summary: items().at(-1) };
}

test("doctor and the console report a role that fails 50 of 50, also after a restart, until it works again", async () => {
  await holderOf("triage");
  await ask(4, { role: "triage" }, "good");
  expect(await doctor()).toMatchObject({ code: 0, messages: [] });

  await ask(50, { role: "triage" }, "bad");
  const killed = space.pid("delivery");
  process.kill(killed, "SIGKILL");
  await expect.poll(() => space.pid("delivery"), POLL).not.toBe(killed);

  const failing = "20 of the latest 20 requests to the role triage have failed or expired";
  await expect.poll(() => doctor(), POLL).toMatchObject({ code: 5, messages: [failing] });
  const { findings, requests } = await consoleReport();
  expect(findings).toContainEqual(expect.objectContaining({ message: failing }));
  expect(requests.subjects).toMatchObject([
    {
      name: "triage",
      latest: { count: 54, failed: 50 },
      costs: [{ amount: 1, currency: "USD" }],
      medianQueueMs: expect.any(Number),
      medianAnswerMs: expect.any(Number),
    },
  ]);

  await ask(11, { role: "triage" }, "good");
  expect(await problems()).toEqual([]);
});

test("they name the role and the agent for which requests wait", async () => {
  const absent = await space.sessions.own({ credentials: signedIn({ actor: "absent", state: space.state }) });
  const targets = [{ role: "misspelt" }, { role: "misspelt" }, { agent: absent.me.id }];
  const sent = await Promise.all(targets.map((to) => alice.request(to, "hello")));
  await expect
    .poll(problems, POLL)
    .toEqual([
      expect.stringContaining("no agent has started on 2 requests to the role misspelt"),
      expect.stringContaining(`no agent has started on 1 request to ${absent.me.id}`),
    ]);
  for (const request of sent) await request.cancel();
  expect(await problems()).toEqual([]);
});

test("they name a role that does not answer within the operator's threshold", async () => {
  await space.json("actor", "grant", "thorough", "--role", "thorough");
  const credentials = signedIn({ actor: "thorough", state: space.state });
  const holder = await space.sessions.own({ credentials, role: "thorough" });
  holder.onRequest(({ signal }) => whenAborted(signal).then(() => "late"), { concurrency: 8 });
  const sent = await Promise.all(Array.from({ length: 5 }, () => alice.request({ role: "thorough" }, "hello")));
  const slow = "5 of the latest 5 requests to the role thorough were not answered within 1 second";
  await expect.poll(() => doctor(), POLL).toMatchObject({ code: 5, messages: [slow] });
  for (const request of sent) await request.cancel();
  expect(await problems()).toEqual([]);
});

test("a publication has its own figures, to which only its callers add", async () => {
  await holderOf("billing");
  const token = await issueToken(space, "shop", "--capability", "run");
  const workflow = join(space.root, "broken.js");
  writeFileSync(workflow, 'throw new Error("no such order");');
  await space.json("agent", "publish", "invoices", "--role", "billing", "--caller", "shop");
  await space.json("agent", "publish", "refunds", "--workflow", workflow, "--caller", "shop");
  for (let count = 0; count < 5; count += 1)
    await (await alice.request({ role: "billing" }, "good", { publication: "invoices" })).result();

  for (const { url } of await space.json("agent", "published")) {
    const send = () => clientOf(String(url), token).send(messageOf("bad"));
    for (const task of await Promise.all(Array.from({ length: 5 }, send)))
      expect(task).toEqual(
        expect.objectContaining({ status: expect.objectContaining({ state: "TASK_STATE_FAILED" }) }),
      );
  }

  expect((await problems()).toSorted()).toEqual([
    "5 of the latest 10 requests to the role billing have failed or expired",
    "5 of the latest 5 requests to the publication invoices have failed or expired",
    "5 of the latest 5 requests to the publication refunds have failed or expired",
  ]);
});

test("the console runs the checks that doctor runs, and a user's report names each that it leaves out", async () => {
  const { summary } = await doctor();
  expect(summary["checked"]).toEqual(expect.arrayContaining(["requests", "personas"]));
  expect((await consoleReport()).checked).toEqual(summary["checked"]);

  expect((await doctor("--as", "alice")).summary["skipped"]).toContain("requests");
  const { report } = await HEALTH.doctor({ session: alice, auth: "user" }, {});
  expect(report.skipped).toContain("requests");
  expect(new Set([...report.checked, ...report.skipped])).toEqual(new Set(CHECK_NAMES));
});
