/** The order in which a rollout starts and replaces containers. */
import { expect, test } from "vitest";
import {
  type Instance,
  type Unit,
  planApplicationSteps,
  planRollout,
  planStopFirst,
} from "../../../cli/deployment/change/plan.ts";

const CURRENT = { outdated: undefined };

function unit(service: string, instances: Partial<Instance>[] = [{}], more: Partial<Unit> = {}): Unit {
  const old = { state: "healthy", outdated: "definition", isCompatible: true } as const;
  return {
    machine: "broker",
    service,
    kind: service.replace(/-(?:\d|for-.*)$/, ""),
    replicas: instances.length || 1,
    runsOnce: false,
    hasAnonymousVolume: false,
    instances: instances.map((instance, n) => ({ id: `${service}#${n}`, ...old, ...instance })),
    ...more,
  };
}

const all = (...units: Unit[]) => planRollout(units).map(([verb, , service, id]) => `${verb} ${id ?? service}`);
const changes = (...units: Unit[]) => all(...units).filter((line) => !/^(?:wait|report-replaced) /.test(line));

test("a current container is only checked", () => {
  expect(all(unit("broker", [CURRENT]), unit("delivery", [CURRENT]))).toEqual(["wait broker", "wait delivery"]);
});

test("the only shared instance gets a substitute, even beside another space's instance", () => {
  expect(changes(unit("delivery"), unit("delivery-for-lab-1", [CURRENT]))).toEqual([
    "start-substitute delivery",
    "remove delivery#0",
    "start delivery",
    "stop-substitute delivery",
  ]);
});

test("an instance is removed only after the previous replacement is healthy", () => {
  expect(all(unit("delivery", [{}, {}])).join()).toMatch(
    /^wait delivery,remove delivery#0,start delivery,wait delivery,report-replaced delivery,remove delivery#1/,
  );
});

test("daemons are replaced in the documented order", () => {
  const order = ["provisioner", "auth-plane", "auth-edge", "delivery", "manager", "workflow", "serving", "console"];
  const removed = changes(...order.toReversed().map((name) => unit(name))).filter((line) => line.startsWith("remove"));
  expect(removed).toEqual(order.map((name) => `remove ${name}#0`));
});

test("a rollback replaces them in the opposite order", () => {
  const actions = planRollout(
    ["provisioner", "manager", "workflow"].map((name) => unit(name)),
    { backwards: true },
  );
  expect(actions.filter(([verb]) => verb === "remove").map(([, , service]) => service)).toEqual([
    "workflow",
    "manager",
    "provisioner",
  ]);
});

test("a rollout that stops first stops every outdated container but the brokers, on every machine, before any starts", () => {
  const units = [
    unit("broker"),
    unit("spaces", [{ state: "finished" }], { runsOnce: true }),
    unit("provisioner", [{}, CURRENT]),
    unit("delivery-2", [{ state: "unhealthy" }], { machine: "broker-2" }),
    unit("manager", [{}], { hasAnonymousVolume: true }),
  ];
  const actions = planStopFirst(units).filter(([verb]) => !/^(?:wait|report-replaced)$/.test(verb));
  expect(actions.map(([verb, , service, id]) => `${verb} ${id ?? service}`)).toEqual([
    "stop manager#0",
    "stop delivery-2#0",
    "stop provisioner#0",
    "remove broker#0",
    "start broker",
    "remove spaces#0",
    "run spaces",
    "remove provisioner#0",
    "start provisioner",
    "remove delivery-2#0",
    "start delivery-2",
    "recreate manager",
  ]);
  expect(actions[1]).toEqual(["stop", "broker-2", "delivery-2", "delivery-2#0"]);
});

test("instances that cannot run beside the new version all stop first", () => {
  const incompatible = [{ isCompatible: false }];
  expect(changes(unit("workflow", incompatible), unit("workflow-for-lab-1", incompatible)).slice(0, 3)).toEqual([
    "remove workflow#0",
    "remove workflow-for-lab-1#0",
    "start workflow",
  ]);
});

test("a missing broker starts and catches up before a healthy one stops", () => {
  expect(changes(unit("broker"), unit("broker-2", [CURRENT]), unit("broker-3", []))).toEqual([
    "start broker-3",
    "wait-for-replicas broker",
    "remove broker#0",
    "start broker",
    "wait-for-replicas broker",
  ]);
});

test("a single broker restarts for a new image, but not for a changed file", () => {
  expect(changes(unit("broker", [{ outdated: "files" }]))).toEqual(["advise-restart broker"]);
  expect(changes(unit("broker"))).toEqual(["remove broker#0", "start broker"]);
});

test("an outdated container that does not work is replaced without waiting for it", () => {
  expect(all(unit("manager", [{ state: "unhealthy" }]))).toEqual(["remove manager#0", "start manager", "wait manager"]);
});

test("Compose itself replaces a container with an anonymous volume", () => {
  expect(changes(unit("database", [{}], { hasAnonymousVolume: true }))).toEqual(["recreate database"]);
});

test("a one-time service runs again only if it has changed or failed", () => {
  const trust = (instance: Partial<Instance>) => all(unit("trust", [instance], { runsOnce: true }));
  expect(trust({ ...CURRENT, state: "finished" })).toEqual([]);
  expect(trust({ ...CURRENT, state: "stopped" })).toContain("run trust");
  expect(trust({ state: "finished" })).toContain("run trust");
});

test("the outdated steps of an application are created again, but neither run nor interrupted", () => {
  const actions = planApplicationSteps([
    unit("team-secrets", [{ state: "finished" }]),
    unit("current", [{ state: "finished", ...CURRENT }]),
    unit("running"),
    unit("never-run", []),
  ]);
  expect(actions).toEqual([
    ["remove", "broker", "team-secrets", "team-secrets#0"],
    ["create", "broker", "team-secrets"],
  ]);
});
