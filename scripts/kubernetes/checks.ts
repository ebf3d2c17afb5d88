/** Runs the commands of docs/operate/kubernetes.md next to the node of node.sh, and checks their effects. */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import {
  COTAL,
  KUBECTL,
  type Item,
  assertAllReady,
  assertHealthy,
  cotal,
  documented,
  findings,
  pods,
  printState,
} from "./release.ts";
import { background, eventually, shell } from "./shell.ts";

const IN_MANAGER = `${KUBECTL} exec cotal-manager-0 -c manager --`;

async function install(): Promise<void> {
  await shell(documented("--create-namespace").join("\n"));
  await assertAllReady();
  await assertHealthy();
  const names = (await pods()).map(({ metadata }) => metadata.name).filter((name) => !name.includes("broker"));
  for (const name of names)
    assert.equal(await shell(`${KUBECTL} exec ${name} -- printenv COTAL_DEPLOYMENT`), "kubernetes");
}

async function startReview(): Promise<string> {
  const runId = String((await cotal("run start /tmp/team/review.js --detach")).at(-1)?.["runId"]);
  await eventually(async () => assert.match(await shell(`${COTAL} approvals`), /The review passed/));
  return runId;
}

async function finishReview(runId: string): Promise<void> {
  await eventually(() => cotal(`run answer ${runId}`));
  await eventually(() => assertCompleted(runId));
}

async function assertCompleted(runId: string): Promise<void> {
  const run = (await cotal(`run show ${runId}`)).at(-1);
  assert.partialDeepStrictEqual(run, { state: "completed", output: { approved: true, rounds: 1 } });
}

async function runWorkflow(): Promise<void> {
  await cotal("init --agent scripted /tmp/team");
  await cotal("team up /tmp/team/cotal.yaml");
  await finishReview(await startReview());
}

async function signInToConsole(): Promise<void> {
  const [forward = "", signIn = ""] = documented("port-forward");
  using _forwarding = await background(forward, /Forwarding from 127/);
  // There is no terminal here.
  using link = await background(signIn.replace(" -it ", " "), /http:\S+#link=\S+/);
  const { origin, hash } = new URL(link.match);
  assert.match(await (await fetch(link.match)).text(), /<script type="module"/);
  const post = (name: string, body: object, keys = {}): Promise<Response> => {
    const headers = { origin, "content-type": "application/json", ...keys };
    return fetch(`${origin}/api/${name}`, { method: "POST", headers, body: JSON.stringify(body) });
  };
  const general = { channel: "general", limit: 100 };
  assert.equal((await post("history", general)).status, 401);

  const redeemed = await post("redeem", { token: hash.replace("#link=", "") });
  assert.equal(redeemed.status, 200);
  const { key } = (await redeemed.json()) as { key: string };
  const keys = { cookie: redeemed.headers.getSetCookie()[0]?.split(";")[0], "x-console-key": key };
  assert.partialDeepStrictEqual(await (await post("history", general, keys)).json(), { result: [{ text: "hello" }] });
}

/** The chart's alerts for disk and memory select these series. */
async function readKubeletMetrics(): Promise<void> {
  const metrics = (path: string): Promise<string> => shell(`kubectl get --raw /api/v1/nodes/node/proxy/${path}`);
  const claim = '{namespace="cotal",persistentvolumeclaim="data-cotal-broker-0"}';
  const memory = /^container_memory_rss\{container="broker",.*namespace="cotal",pod="cotal-broker-0"\} [1-9]/m;
  await eventually(async () => {
    const [own, containers] = [await metrics("metrics"), await metrics("metrics/cadvisor")];
    for (const kind of ["used", "available"]) assert(own.includes(`kubelet_volume_stats_${kind}_bytes${claim}`));
    assert(memory.test(containers));
  });
}

async function killDaemon(daemon: string): Promise<void> {
  // So that its replacement cannot start.
  await shell("kubectl cordon node");
  await shell(`${KUBECTL} delete pod -l app.kubernetes.io/component=${daemon} --now`);
  const hint = new RegExp(`^see why with (kubectl .*=${daemon}) and (kubectl .*=${daemon})$`);
  const [, getPods = "", logs = ""] = await eventually(async () => {
    const found = await findings();
    assert.doesNotMatch(JSON.stringify(found), /cotal up|docker/);
    const errors = found.filter(({ level }) => level === "error");
    return errors.map(({ next }) => hint.exec(String(next))).find(Boolean) ?? assert.fail(JSON.stringify(found));
  });
  assert.match(await shell(getPods), new RegExp(`^NAME.*\ncotal-${daemon}-.* Pending .*$`));
  await shell("kubectl uncordon node");
  await assertHealthy();
  assert.match(await shell(logs), /"level":"info"/);
}

async function assertNoRestarts(): Promise<void> {
  const restarted = (await pods()).filter(({ status }) =>
    status.containerStatuses?.some((one) => one.restartCount > 0),
  );
  assert.deepEqual(
    restarted.map(({ metadata }) => metadata.name),
    [],
  );
}

async function storedData(): Promise<Item> {
  const posts = await cotal("history general --as alice");
  return {
    posts: posts.map(({ id, from, parts }) => ({ id, from, parts })),
    limits: await cotal("limits show"),
    runs: (await cotal("run list")).filter(({ state }) => state === "completed"),
    file: await shell(`${IN_MANAGER} cat /workspace/notes`),
  };
}

async function backUpAndRestore(): Promise<void> {
  const operator = (): Promise<string> => shell(`${KUBECTL} exec cotal-broker-0 -- cat /etc/nats/trust/operator.conf`);
  await cotal("limits set dm --age 7d");
  await shell(`${IN_MANAGER} sh -c 'echo kept > /workspace/notes'`);
  const unfinished = await startReview();
  const [before, oldOperator] = [await storedData(), await operator()];
  assert.partialDeepStrictEqual(before, { posts: [{ parts: [{ text: "hello" }] }], runs: [{ state: "completed" }] });
  await shell(documented("cotal backup").join("\n"));
  assert.equal(statSync("main.tar").mode & 0o077, 0);
  await cotal("send general 'after the backup' --as alice");

  await shell(documented("helm uninstall").join("\n"));
  assert.equal(await shell(`${KUBECTL} get secrets,pvc -o name`), "persistentvolumeclaim/data-cotal-manager-0");
  await shell(documented("cotal restore").join("\n"));
  await assertAllReady();
  assert.notEqual(await operator(), oldOperator);
  assert.deepEqual(await eventually(storedData), before);
  await cotal(`run resume ${unfinished}`);
  await finishReview(unfinished);
  await assertHealthy();
  const agents = (await cotal("ps")).map(({ name }) => String(name));
  assert.deepEqual(agents.toSorted(), ["coder", "reviewer"]);
}

const CHECKS: Readonly<Record<string, () => Promise<void>>> = {
  "with the small values, all pods become ready and cotal doctor finds no problems": install,
  "a workflow run with two agents completes": runWorkflow,
  "the console serves its page, and a sign-in link gives access to a channel": signInToConsole,
  "the kubelet has the metrics that the alerts need": readKubeletMetrics,
  "no container has restarted": assertNoRestarts,
  "without the workflow host, cotal doctor gives kubectl commands that work": () => killDaemon("workflow"),
  "without auth-edge, cotal doctor gives kubectl commands that work": () => killDaemon("auth-edge"),
  "a backup is restored into empty volumes, and an unfinished run continues": backUpAndRestore,
  "no container has restarted since the restore": assertNoRestarts,
};

for (const [title, check] of Object.entries(CHECKS)) {
  const started = performance.now();
  await check().catch(async (error: unknown) => {
    await printState();
    console.error(`FAIL ${title}`);
    throw error;
  });
  console.log(`ok   ${title} (${Math.round((performance.now() - started) / 1000)} s)`);
}
