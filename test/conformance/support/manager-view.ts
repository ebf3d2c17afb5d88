/** The `manager-caller` view on unmodified nats.js, and the probes of its permissions. */
import { createHash, randomUUID } from "node:crypto";
import { expect, onTestFinished } from "vitest";
import { registerAsPerson } from "../../../cli/agents/manager/registration.ts";
import { Link } from "../../../services/manager/remote/link.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { ExchangeHeader } from "../../../shared/identity/contract/exchange.ts";
import { createProber } from "../../support/broker/probe.ts";
import { bearerLogin, stockClient } from "./stock-client.ts";

/** Posts to the exchange as the person whose SDK credentials are `user`. */
export async function postAs(user, path, fields = {}) {
  const { url, capability } = await user.exchange();
  const response = await fetch(`${url}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json", [ExchangeHeader.AccessSecret]: capability },
    body: JSON.stringify({ space: "main", idToken: await user.idToken(), ...fields }),
  });
  return response.json();
}

export async function openManagerView(server, user, managerInstanceId) {
  const answer = await postAs(user, "/exchange", { actor: user.actor, view: "manager-caller", managerInstanceId });
  if (answer.bearer === undefined) throw new Error(answer.error);
  const instance = JSON.parse(Buffer.from(answer.bearer.split(".")[1], "base64url")).act.managerInstanceId;
  // The broker allows two seconds for a login, which a busy machine can miss.
  const client = await retry({ attempts: 3, retryIf: () => true }, () =>
    stockClient(server, { ...bearerLogin(answer), checkAPI: false }),
  );
  onTestFinished(() => client.nc.close());
  const describe = async () =>
    (await client.invoke({ endpoint: "manager", command: "describe" }, undefined, { instance })).data;
  const call = async (command, args = {}, more = {}) => {
    const { inputDigest, outputDigest } = (await describe()).commands.find(({ name }) => name === command);
    return client.invoke({ endpoint: "manager", command, inputDigest, outputDigest }, args, { instance, ...more });
  };
  /** Returns the goal's result, or the reply that refuses it. */
  const spawn = async (args, id = randomUUID()) => {
    const results = client.nc.subscribe(`cotal.main.epf.manager.goal.${client.caller}.${id}.result`, { max: 1 });
    const reply = await call("spawn", args, { class: "journal", id, goalId: id });
    return reply.ok ? (await Array.fromAsync(results))[0].json() : reply;
  };
  /** Reads a contract document in each of the three ways that libraries have, and checks its digest. */
  const readContract = async (digest) => {
    const query = { last_by_subj: `cotal.main.epc.${digest.slice("sha256:".length)}` };
    const found = await Promise.all([
      client.jsm.streams.getMessage("EPC_main", query),
      client.jsm.direct.getMessage("EPC_main", query),
      client.nc.request("$JS.API.DIRECT.GET.EPC_main", JSON.stringify(query), { timeout: 20_000 }),
    ]);
    for (const { data } of found) expect(`sha256:${createHash("sha256").update(data).digest("hex")}`).toBe(digest);
    return found[0].json();
  };
  return { ...client, instance, describe, call, spawn, readContract };
}

async function connectRemoteManager(server, user, name) {
  let manager;
  const link = new Link({
    register: registerAsPerson(user, user.exchange, { name, installation: name.padEnd(26, "0") }),
    broker: { servers: [server] },
    log: createLog({ service: "manager", level: "silent" }),
    onProblem: () => undefined,
    onConnection: async ({ nc }, { instanceId }) => void (manager = { nc, instanceId }),
  });
  onTestFinished(() => link.close());
  await retry({ attempts: 3, retryIf: () => true }, () => link.refresh());
  return manager;
}

/** `user` and `rival` have the capabilities `spawn` and `supervise`. Each registers a manager and opens a view of it. */
export async function expectViewsSeparated(server, user, rival) {
  const manager = await connectRemoteManager(server, user, "first");
  const otherManager = await connectRemoteManager(server, rival, "second");
  const view = await openManagerView(server, user, manager.instanceId);
  const otherView = await openManagerView(server, rival, otherManager.instanceId);
  const [pub, sub] = ["pub", "sub"].map((op) => (subject) => ({ op, subject: `cotal.main.${subject}` }));
  const call = (address) => pub(`ep.${address}.${view.caller}.${"n".repeat(26)}`);
  const ofView = [
    call(`inst.manager.${view.instance}.spawn`),
    call("one.delivery.artifacts"),
    ...["epf.manager.dec", "epf.manager.goal", "epe.manager.*.*.goal"].map((at) => sub(`${at}.${view.caller}.>`)),
  ];
  const ofManager = ["ps", "status", "models", "resolve-cwd"].flatMap((command) =>
    ["ep", "ep.v1"].map((rail) => sub(`${rail}.inst.manager.${view.instance}.${command}.>`)),
  );
  const ofNeither = [
    call(`inst.manager.${otherView.instance}.spawn`),
    pub(`epj.manager.spawn.${view.caller}`),
    { ...sub("ep.inst.manager.*.spawn.>"), queue: "journal" },
  ];
  const api = (request) => ({ op: "pub", subject: `cotal.main.jsapi.${request}` });
  // Contracts are public to every view of a manager. A remote manager has no permission for the stream.
  const ofViews = ["STREAM.MSG.GET.EPC_main", "DIRECT.GET.EPC_main", "DIRECT.GET.EPC_main.cotal.main.epc.00"].map(api);
  const otherStreams = ["STREAM.MSG.GET.EPF_main", "DIRECT.GET.KV_cotal_presence_main", "STREAM.INFO.EPC_main"].map(
    api,
  );
  expect(await createProber(view.nc).refused([...ofViews, ...otherStreams])).toEqual(otherStreams);
  expect(await createProber(manager.nc).refused(ofViews)).toEqual(ofViews);
  const all = [...ofView, ...ofManager, ...ofNeither];
  const refusedTo = ({ nc }) => createProber(nc).refused(all);
  expect(await refusedTo(view)).toEqual([...ofManager, ...ofNeither]);
  expect(await refusedTo(manager)).toEqual([...ofView, ...ofNeither]);
  for (const other of [otherView, otherManager]) expect(await refusedTo(other)).toEqual(all);
}
