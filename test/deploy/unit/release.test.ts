/** The decisions of deploy/upgrade and deploy/rollback. */
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { Project } from "../../../cli/deployment/docker-facts.ts";
import type { Plan } from "../../../cli/deployment/release/actions.ts";
import { DATA_FEATURES } from "../../../cli/deployment/release/data-features.ts";
import { type Deployment, currentRelease, strayServices } from "../../../cli/deployment/release/deployment.ts";
import { buildOverlay, planCleanUp, planImages, planTags } from "../../../cli/deployment/release/plan-images.ts";
import { type RollbackRequest, dataVolumes, planRollback } from "../../../cli/deployment/release/plan-rollback.ts";
import { planUpgrade } from "../../../cli/deployment/release/plan-upgrade.ts";
import type { Labels, Upgrade } from "../../../cli/deployment/release/release.ts";
import { rolloutFindings } from "../../../cli/spaces/doctor/unfinished-rollout.ts";
import { checkoutWith } from "../support.ts";

const SEVENTH = {
  "cotal-data-format": "9",
  "cotal-data-features": "large-programs",
  "org.opencontainers.image.version": "0.7.0",
  "org.opencontainers.image.revision": "0123456789abcdef",
};
/** A version's images have the ids `VERSION-core` and `VERSION-manager`. */
const VERSIONS: Record<string, Labels> = { v5: {}, v6: { "cotal-data-format": "9" }, v7: SEVENTH, v8: SEVENTH };

const projectWith = (core = "core:local", policy = "never") =>
  Project.parse({
    name: "shop",
    services: {
      broker: { image: "nats:2" },
      trust: { image: core, pull_policy: policy, build: {} },
      provisioner: { image: core, pull_policy: policy },
      delivery: { image: core, pull_policy: policy },
      manager: { image: "cotal:local", pull_policy: policy, build: {} },
    },
    volumes: { state: {}, "managed-site": {}, prometheus: {}, mine: {} },
  });

function deployment(running: string, built: string, more: Partial<Deployment> = {}): Deployment {
  const daemon = (service: string) => ({ service, imageName: "core:local", imageId: `${running}-core` });
  const containers = [
    { service: "broker", imageName: "nats:2", imageId: "nats" },
    { service: "manager", imageName: "cotal:local", imageId: `${running}-manager` },
    ...["provisioner", "delivery", "delivery"].map(daemon),
  ];
  const labels = Object.entries(VERSIONS).flatMap(([version, own]) =>
    ["core", "manager"].map((role) => [`${version}-${role}`, own] as const),
  );
  return {
    project: projectWith(),
    containers: containers.map((container) => ({ ...container, isRunning: true })),
    imageIds: new Map([
      ...containers.map(({ imageName, imageId }) => [imageName, imageId] as const),
      ...["core", "manager"].map((role) => [`shop-release:build-${role}`, `${built}-${role}`] as const),
    ]),
    labels: new Map([...labels, ["nats", {}]]),
    machines: [],
    described: undefined,
    upgrade: undefined,
    ...more,
  };
}

const DOWN = { containers: [] };
const lines = ({ actions }: Pick<Plan, "actions">): string[] => actions.map((action) => action.join(" "));
const verbs = ({ actions }: Plan): string[] =>
  actions.map(([verb]) => verb).filter((verb) => !/^(?:tag|print)$/.test(verb));
const upgraded = (from: string, to: string, more: Partial<Upgrade> = {}): Upgrade => ({
  ...(planUpgrade(deployment(from, to), "backups/1").upgrade ?? expect.unreachable()),
  stage: "done",
  ...more,
});

describe("images", () => {
  test("a build writes no name of the Compose files, and builds a shared image once", () => {
    const manager = { image: "shop-release:build-manager" };
    expect(buildOverlay(deployment("v6", "v7")).services).toEqual({
      trust: { image: "shop-release:build-core" },
      manager,
    });
    expect(buildOverlay(deployment("v6", "v7", { project: projectWith("cotal:local") })).services).toEqual({ manager });
  });

  test("two builds of one commit share a name only if they have the same images", () => {
    const name = (built: string) => planTags(deployment("v6", built), "hub/cotal").at(-1)?.[1];
    expect(name("v7")).toMatch(/^hub\/cotal:0\.7\.0-01234567-[0-9a-f]{8}$/);
    expect(new Set(["v7", "v7", "v8"].map(name)).size).toBe(2);
  });

  test("a named release is pulled instead of built, unless Compose would pull another over it", () => {
    const actions = planImages(deployment("v6", "v7"), "hub/cotal:1").filter(([verb]) => verb !== "tag");
    expect(actions).toEqual(
      ["hub/cotal:1-core", "hub/cotal:1-manager", "nats:2"].map((name) => ["pull-if-missing", name]),
    );
    const pulling = deployment("v6", "v7", { project: projectWith("hub/core", "always") });
    expect(planImages(pulling)).toContainEqual(["pull", "hub/core"]);
    expect(() => planImages(pulling, "hub/cotal:1")).toThrow("would have no effect");
  });

  test("only this project's older releases are removed", () => {
    const { from, to } = upgraded("v7", "v8");
    const old = ["shop-release:0.6.0-1-core", "shop-kept:1"];
    const kept = [`shop-release:${from.name}-core`, "shop-release:planner", "other-release:1", "core:local"];
    const imageIds = new Map([...old, ...kept].map((name) => [name, "id"]));
    expect(planCleanUp(deployment("v8", "v8", { imageIds }), [from, to])).toEqual(old.map((name) => ["untag", name]));
  });

  test("containers decide which release is current, and without them the description does, unless its format is old", () => {
    const { from: described } = upgraded("v6", "v7");
    expect(currentRelease(deployment("v7", "v8", { described }))?.core).toBe("v7-core");
    expect(currentRelease(deployment("v7", "v8", { described, ...DOWN }))?.core).toBe("v6-core");
    expect(currentRelease(deployment("v7", "v8", { described: upgraded("v5", "v7").from, ...DOWN }))?.core).toBe(
      "v7-core",
    );
  });

  test("services that run another release are found", () => {
    const { from, to } = upgraded("v6", "v7");
    expect(strayServices(deployment("v7", "v7"), to)).toEqual([]);
    expect(strayServices(deployment("v7", "v7"), from)).toEqual(["provisioner", "delivery", "manager"]);
  });

  test("the image's label lists every feature that a rollback can look for", () => {
    const dockerfile = readFileSync(new URL("../../../Dockerfile", import.meta.url), "utf8");
    expect(dockerfile).toContain(`cotal-data-features="${Object.keys(DATA_FEATURES).join(" ")}"`);
  });
});

describe("an upgrade", () => {
  test.each([
    ["running", {}, []],
    ["stopped", DOWN, ["start-brokers"]],
  ])("of a %s deployment moves the names only after the old release's backup", (_state, more, first) => {
    const plan = planUpgrade(deployment("v6", "v7", more), "backups/1");
    expect(lines(plan).filter((line) => !/^print|shop-release:|nats/.test(line))).toEqual([
      ...first,
      "back-up v6-core backups/1",
      "record",
      "mark-unfinished",
      "tag v7-core core:local",
      "tag v7-manager cotal:local",
      "generate",
      "upgrade-containers v6-core",
    ]);
    expect(plan.upgrade).toMatchObject({ from: { core: "v6-core" }, backup: "backups/1" });
  });

  test.each([
    ["replacing", "v8", "v6-core", "backups/1"],
    ["done", "v7", "v6-core", "backups/1"],
    ["done", "v8", "v7-core", "backups/2"],
  ] as const)("after one that is %s, to %s, can go back to %s", (stage, built, core, backup) => {
    const { upgrade } = planUpgrade(deployment("v7", built, { upgrade: upgraded("v6", "v7", { stage }) }), "backups/2");
    expect(upgrade).toMatchObject({ from: { core }, backup });
  });

  test("continues without a backup only if its first attempt took one", () => {
    const again = (backup?: string) =>
      verbs(
        planUpgrade(deployment("v7", "v7", { upgrade: upgraded("v6", "v7", { stage: "replacing", backup }) }), "2"),
      );
    expect([again("1")[0], again()[0]]).toEqual(["try-back-up", "back-up"]);
  });

  test("without the old images needs --no-backup", () => {
    const bare = deployment("deleted", "v7", DOWN);
    expect(() => planUpgrade(bare, "backups/1")).toThrow("cannot take a backup");
    expect(planUpgrade(bare, undefined)).toMatchObject({ upgrade: undefined, release: { core: "v7-core" } });
  });

  test("refuses an older release, and half-restored data", () => {
    for (const older of ["v5", "v6"])
      expect(() => planUpgrade(deployment("v7", older), "1")).toThrow("may not understand");
    const upgrade = upgraded("v6", "v7", { stage: "restoring" });
    expect(() => planUpgrade(deployment("v7", "v8", { upgrade, ...DOWN }), "1")).toThrow("has not finished");
  });
});

describe("a rollback", () => {
  const REQUEST: RollbackRequest = {
    restores: false,
    backsUp: true,
    isForced: false,
    files: undefined,
    isAfterFailedUpgrade: false,
    plainVolumes: ["shop_state", "shop_managed-site"],
  };
  const RESTORE = { restores: true };
  const back = (upgrade: Upgrade, request: Partial<RollbackRequest> = {}, more: Partial<Deployment> = {}) =>
    planRollback(deployment("v8", "v8", { upgrade, ...more }), { ...REQUEST, ...request });

  test("keeps the data and the checkout, and first looks for the features that the older release lacks", () => {
    const change = ["confirm", "record", "mark-unfinished", "restore-image-names", "generate", "return-containers"];
    expect(verbs(back(upgraded("v7", "v8")))).toEqual(change);
    expect(verbs(back(upgraded("v6", "v8"), {}, DOWN))).toEqual(["start-brokers", "check-data", ...change]);
    expect(lines(back(upgraded("v6", "v8")))).toEqual(
      expect.arrayContaining(["check-data v8-core large-programs", "tag v6-core core:local"]),
    );
  });

  test("gives the manager's image the project's own name, and leaves cotal:local to other projects", () => {
    const project = projectWith();
    Object.assign(project.services["manager"], { image: "shop:local" });
    const tags = lines(back(upgraded("v7", "v8"), {}, { project })).filter((line) => line.startsWith("tag v7-manager"));
    expect(tags).toEqual(["tag v7-manager shop:local"]);
  });

  test("with --force does not claim that nothing is lost", () => {
    expect(lines(back(upgraded("v6", "v8"))).join()).toContain("Nothing is lost");
    expect(lines(back(upgraded("v6", "v8"), { isForced: true })).join()).not.toMatch(/Nothing is lost|check-data/);
  });

  test("to another format restores the backup, with that release's files and scale", () => {
    expect(lines(back(upgraded("v5", "v8"))).join()).toMatch(
      /check-commit 92cbe911.*count-losses.*confirm,back-up-current,record,delete-data.*check-out 92cbe911,restore-backup --scale=delivery=2$/,
    );
    expect(lines(back(upgraded("v5", "v8"), { files: "/old files" }))).toContain("copy-files /old files");
  });

  test("continues an interrupted restore, and backs the data up again only if daemons have run since", () => {
    const upgrade = upgraded("v6", "v8", { stage: "restoring" });
    expect(verbs(back(upgrade, { plainVolumes: [] }, DOWN)).join()).toContain("confirm,record,delete-data");
    expect(verbs(back(upgrade)).join()).toContain("confirm,back-up-current,record,delete-data");
  });

  test("deletes only the volumes that a restore fills", () => {
    expect(dataVolumes(projectWith())).toEqual(REQUEST.plainVolumes);
  });

  test("refuses what it could not complete", () => {
    const upgrade = upgraded("v6", "v8", { machines: ["10.0.0.1"] });
    expect(verbs(back(upgrade, RESTORE, { machines: ["10.0.0.1"] }))).toContain("delete-data");
    expect(() => back(upgrade, RESTORE, { machines: ["10.0.0.4"] })).toThrow("has been replaced");
    expect(() => back({ ...upgrade, backup: undefined }, RESTORE)).toThrow("took no backup");
    expect(() => back(upgrade, { ...RESTORE, plainVolumes: [] })).toThrow("own name or disk");
    expect(() => back(upgrade, {}, { labels: new Map() })).toThrow("has been deleted");
  });

  test("after an upgrade that replaced nothing undoes the one before only with --force", () => {
    const failed = { isAfterFailedUpgrade: true };
    expect(() => back(upgraded("v7", "v8"), failed)).toThrow("replaced no container");
    expect(back(upgraded("v7", "v8"), { ...failed, isForced: true }).release.core).toBe("v7-core");
    expect(back(upgraded("v7", "v8", { stage: "replacing" }), failed).release.core).toBe("v7-core");
  });
});

test("doctor reports a script until it has finished", () => {
  const findings = (files = {}) => rolloutFindings(checkoutWith(files).root);
  expect(findings({ "run/unfinished": "upgrade\n" })).toMatchObject([{ level: "error", check: "rollout" }]);
  expect([findings({ "run/unfinished": "\n" }), findings()]).toEqual([[], []]);
});
