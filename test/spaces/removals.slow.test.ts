/** What has been erased, pruned, purged or retired is gone, and stays gone when the broker is killed. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { retry } from "../../shared/core/async/retry.ts";
import { entriesAfter } from "../../shared/core/broker/storage/leader.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { runErase, searchFolder, searchStreams } from "../requests/erase/markers.ts";
import { type ManagedSpace, sigkill, startManagedSpace } from "../support/spaces/managed-space.ts";
import { until } from "../support/until.ts";

const RUN = 'await turn(await spawn("helper"), { name: "draft", prompt: cotal.input }); cotal.output("done");';

let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  space.writePersona("desk", "agent: scripted", "role: desk", "conversations: per-thread");
  await space.agents.spawn({ persona: "desk" });
}, 120_000);
afterAll(() => space.stop());

const signIn = (actor: string) => space.openSession(signedIn({ actor, state: space.state }));

/** Returns the streams whose files have one of the customer's markers. The broker can remove a file during the search. */
async function searchBrokerFiles(customer: string): Promise<string[]> {
  const policy = { retryIf: () => true, attempts: 5 };
  const found = await retry(policy, async () => searchFolder(join(space.state, "broker", "store"), customer));
  return [...new Set(found.map((line) => /streams\/(\w+)_main/.exec(line)?.[1] ?? line))].toSorted();
}

async function crashBroker(): Promise<void> {
  const killed = space.pid("broker");
  sigkill(killed);
  await until("the space works again", async () => {
    if ([0, killed].includes(space.pid("broker"))) return false;
    const { code, err } = await space.run("run", "list");
    return code === 0 || err;
  });
}

/** Includes markers, which count towards quotas and block their keys. */
async function subjectsWith(text: string): Promise<string[]> {
  const { bucket, epf } = spaceNames("main");
  const { nc, close } = await space.openStore("main");
  const subjects: string[] = [];
  for (const stream of [epf, ...[bucket.records, bucket.workflow, bucket.admission, bucket.auth].map(bucketStream)])
    for await (const { subject } of entriesAfter(nc, { stream, filter: ">", after: 0 })) subjects.push(subject);
  await close();
  return subjects.filter((subject) => subject.includes(text)).toSorted();
}

test("an erased request is gone from the broker's files, and the other customer's stays", async () => {
  const shop = await signIn("shop");
  for (const customer of ["annx", "bobx"]) {
    const to = { kind: "ask", role: "desk" } as const;
    const file = await shop.files.upload(Buffer.from(`${customer}-content`), { name: `${customer}-name.txt`, to });
    const options = { thread: `${customer}-thread` };
    await (await shop.request({ role: "desk" }, [{ kind: "text", text: `${customer}-text` }, file], options)).result();
    // It keeps the file of the role queue in use.
    await shop.request({ role: "nobody" }, `${customer}-waiting`, options);
  }
  const streams = ["DM", "KV_cotal_records", "OBJ_cotal_files", "TASK"];
  expect(await searchBrokerFiles("annx")).toEqual(streams);

  await runErase(space, "--caller", "shop", "--thread", "annx-thread");

  expect(await searchBrokerFiles("annx")).toEqual([]);
  expect(await searchBrokerFiles("bobx")).toEqual(streams);
  await crashBroker();
  expect(await searchStreams(space, "annx")).toEqual([]);
  expect(await searchStreams(space, "bobx")).not.toEqual([]);
});

test("an erased run is gone from the broker's files, and does not return", async () => {
  await space.json("actor", "grant", "billing", "--capability", "run,spawn");
  const runs = runsOf(await signIn("billing"));
  const { runId } = await runs.start({ source: RUN, input: "evex-input" });
  await runs.result(runId);
  expect(await searchBrokerFiles("evex")).toEqual(expect.arrayContaining(["KV_cotal_workflow", "WFJ"]));

  expect(await runErase(space, "--caller", "billing")).toMatchObject({ removed: { runs: 1 } });

  expect(await searchBrokerFiles("evex")).toEqual([]);
  await crashBroker();
  expect(await space.json("run", "list")).toEqual([]);
  expect(await searchStreams(space, "evex")).toEqual([]);
});

test("a pruned run and its retired agent do not return", async () => {
  const runs = runsOf(await signIn("cli"));
  const { runId } = await runs.start({ source: RUN, input: "carlx-input" });
  await runs.result(runId);
  const before = await subjectsWith(runId);
  await until("the run is pruned", async () =>
    (await space.run("run", "prune", "--older-than", "0s")).out.includes("Deleted 1"),
  );
  const [left, texts] = [await subjectsWith(runId), await searchStreams(space, "carlx")];
  expect(left.length).toBeLessThan(before.length);

  for (const _ of [1, 2]) {
    await crashBroker();
    expect(await space.json("run", "list")).toEqual([]);
    expect(texts).toEqual(expect.arrayContaining(await searchStreams(space, "carlx")));
    await expect.poll(() => subjectsWith(runId), { timeout: 60_000, interval: 500 }).toEqual(left);
  }
});

test("a purged post is not delivered to a member that was offline, and another channel's post is", async () => {
  for (const actor of ["away", "poster"])
    await space.json("actor", "grant", actor, "--subscribe", "wrong,right", "--publish", "wrong,right");
  const away = await signIn("away");
  for (const channel of ["wrong", "right"]) await away.join(channel);
  await away.close();
  const poster = await signIn("poster");
  await poster.send("wrong", "dorax-secret");
  await poster.send("right", "kept");
  await until("the post has been copied", async () =>
    (await searchStreams(space, "dorax")).some((line) => line.includes(".dlv.")),
  );

  await space.json("channel", "purge", "wrong", "--yes");
  await crashBroker();

  const texts: string[] = [];
  (await signIn("away")).onItem(({ text }) => void texts.push(text));
  await until("the other post has arrived", () => texts.includes("kept"));
  expect(texts).toEqual(["kept"]);
  expect(await searchStreams(space, "dorax")).toEqual([]);
});
