/** The decisions of deploy/upgrade and deploy/rollback. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { execaSync } from "execa";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { Project } from "../../../cli/deployment/docker-facts.ts";
import type { Plan } from "../../../cli/deployment/release/actions.ts";
import { type Deployment, currentRelease, strayServices } from "../../../cli/deployment/release/deployment.ts";
import { buildOverlay, planCleanUp, planImages, planTags } from "../../../cli/deployment/release/plan-images.ts";
import { type RollbackRequest, dataVolumes, planRollback } from "../../../cli/deployment/release/plan-rollback.ts";
import { planUpgrade } from "../../../cli/deployment/release/plan-upgrade.ts";
import type { Labels, Upgrade } from "../../../cli/deployment/release/release.ts";
import { rolloutFindings } from "../../../cli/spaces/doctor/unfinished-rollout.ts";
import { CHECKOUT, NEWEST_RELEASE, hasRelease } from "../../upgrade/release.ts";
import { checkoutWith } from "../support.ts";

const VERSION = "org.opencontainers.image.version";
const FORMAT_9 = { "cotal-data-format": "9", "cotal-data-features": "requests" };
const FORMAT_10 = {
  "cotal-data-format": "10",
  "cotal-rolling-from": "0.9.0",
  [VERSION]: "0.10.0",
  "org.opencontainers.image.revision": "0123456789abcdef",
};
/** A version's images have the ids `VERSION-core` and `VERSION-manager`. `v11` is another build of `v10`. */
const VERSIONS: Record<string, Labels> = {
  v5: {},
  // It inherits this version from its base image.
  v6: { "cotal-data-format": "9", [VERSION]: "24.1.0" },
  v8: { ...FORMAT_9, [VERSION]: "0.8.0" },
  v9: { ...FORMAT_9, [VERSION]: "0.9.0" },
  v10: FORMAT_10,
  v11: FORMAT_10,
};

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
    expect(buildOverlay(deployment("v9", "v10")).services).toEqual({
      trust: { image: "shop-release:build-core" },
      manager,
    });
    expect(buildOverlay(deployment("v9", "v10", { project: projectWith("cotal:local") })).services).toEqual({
      manager,
    });
  });

  test("two builds of one commit share a name only if they have the same images", () => {
    const name = (built: string) => planTags(deployment("v9", built), "hub/cotal").at(-1)?.[1];
    expect(name("v10")).toMatch(/^hub\/cotal:0\.10\.0-01234567-[0-9a-f]{8}$/);
    expect(new Set(["v10", "v10", "v11"].map(name)).size).toBe(2);
  });

  test("a named release is pulled instead of built, unless Compose would pull another over it", () => {
    const actions = planImages(deployment("v9", "v10"), "hub/cotal:1").filter(([verb]) => verb !== "tag");
    expect(actions).toEqual(
      ["hub/cotal:1-core", "hub/cotal:1-manager", "nats:2"].map((name) => ["pull-if-missing", name]),
    );
    const pulling = deployment("v9", "v10", { project: projectWith("hub/core", "always") });
    expect(planImages(pulling)).toContainEqual(["pull", "hub/core"]);
    expect(() => planImages(pulling, "hub/cotal:1")).toThrow("would have no effect");
  });

  test("only this project's older releases are removed", () => {
    const { from, to } = upgraded("v10", "v11");
    const old = ["shop-release:0.6.0-1-core", "shop-kept:1"];
    const kept = [`shop-release:${from.name}-core`, "shop-release:planner", "other-release:1", "core:local"];
    const imageIds = new Map([...old, ...kept].map((name) => [name, "id"]));
    expect(planCleanUp(deployment("v11", "v11", { imageIds }), [from, to])).toEqual(old.map((name) => ["untag", name]));
  });

  test("containers decide which release is current, and without them the description does, unless its format is old", () => {
    const { from: described } = upgraded("v10", "v11");
    expect(currentRelease(deployment("v11", "v11", { described }))?.core).toBe("v11-core");
    expect(currentRelease(deployment("v11", "v11", { described, ...DOWN }))?.core).toBe("v10-core");
    const { from: older } = upgraded("v9", "v11");
    expect(currentRelease(deployment("v11", "v11", { described: older, ...DOWN }))?.core).toBe("v11-core");
  });

  test("services that run another release are found", () => {
    const { from, to } = upgraded("v9", "v10");
    expect(strayServices(deployment("v10", "v10"), to)).toEqual([]);
    expect(strayServices(deployment("v10", "v10"), from)).toEqual(["provisioner", "delivery", "manager"]);
  });

  test.runIf(hasRelease)("the image's label names the previous release as the oldest for a rolling upgrade", () => {
    const { version } = JSON.parse(execaSync({ cwd: CHECKOUT.root })`git show ${NEWEST_RELEASE}:package.json`.stdout);
    expect(readFileSync(join(CHECKOUT.root, "Dockerfile"), "utf8")).toContain(`cotal-rolling-from="${version}"`);
  });
});

describe("an upgrade", () => {
  test.each([
    ["running", {}, []],
    ["stopped", DOWN, ["start-brokers"]],
  ])("of a %s deployment moves the names only after the old release's backup", (_state, more, first) => {
    const plan = planUpgrade(deployment("v9", "v10", more), "backups/1");
    expect(lines(plan).filter((line) => !/^print|shop-release:|nats/.test(line))).toEqual([
      ...first,
      "back-up v9-core backups/1",
      "record",
      "mark-unfinished",
      "tag v10-core core:local",
      "tag v10-manager cotal:local",
      "generate",
      "replace-containers",
    ]);
    expect(plan.upgrade).toMatchObject({ from: { core: "v9-core" }, backup: "backups/1" });
  });

  test.each([
    ["replacing", "v11", "v9-core", "backups/1"],
    ["done", "v10", "v9-core", "backups/1"],
    ["done", "v11", "v10-core", "backups/2"],
  ] as const)("after one that is %s, to %s, can go back to %s", (stage, built, core, backup) => {
    const { upgrade } = planUpgrade(
      deployment("v10", built, { upgrade: upgraded("v9", "v10", { stage }) }),
      "backups/2",
    );
    expect(upgrade).toMatchObject({ from: { core }, backup });
  });

  test.each([
    ["v5", true],
    ["v6", true],
    ["v8", true],
    ["v9", false],
    ["v10", false],
  ])("from %s stops all daemons first: %s", (from, stopsFirst) => {
    // After an interruption, the provisioner may already be new while other daemons are not.
    const interrupted = deployment("v11", "v11", { upgrade: upgraded(from, "v11", { stage: "replacing" }) });
    for (const plan of [planUpgrade(deployment(from, "v11"), "1"), planUpgrade(interrupted, "2")]) {
      expect(verbs(plan).at(-1)).toBe(stopsFirst ? "stop-and-replace-containers" : "replace-containers");
      expect(lines(plan).join().includes("all daemons stop")).toBe(stopsFirst);
    }
  });

  test("that has finished stops nothing when it is repeated", () => {
    const plan = planUpgrade(deployment("v10", "v10", { upgrade: upgraded("v8", "v10") }), "2");
    expect(verbs(plan).at(-1)).toBe("replace-containers");
  });

  test("continues without a backup only if its first attempt took one", () => {
    const again = (backup?: string) =>
      verbs(
        planUpgrade(deployment("v10", "v10", { upgrade: upgraded("v9", "v10", { stage: "replacing", backup }) }), "2"),
      );
    expect([again("1")[0], again()[0]]).toEqual(["try-back-up", "back-up"]);
  });

  test("without the old images needs --no-backup", () => {
    const bare = deployment("deleted", "v10", DOWN);
    expect(() => planUpgrade(bare, "backups/1")).toThrow("cannot take a backup");
    expect(planUpgrade(bare, undefined)).toMatchObject({ upgrade: undefined, release: { core: "v10-core" } });
  });

  test("refuses an older release, and half-restored data", () => {
    for (const older of ["v5", "v9"])
      expect(() => planUpgrade(deployment("v10", older), "1")).toThrow("cannot read the data");
    const upgrade = upgraded("v9", "v10", { stage: "restoring" });
    expect(() => planUpgrade(deployment("v10", "v11", { upgrade, ...DOWN }), "1")).toThrow("has not finished");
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
    planRollback(deployment("v11", "v11", { upgrade, ...more }), { ...REQUEST, ...request });

  test("to the same data format swaps the images, and keeps the data and the checkout", () => {
    const plan = back(upgraded("v10", "v11"));
    expect(verbs(plan).join()).toBe("confirm,record,mark-unfinished,restore-image-names,generate,return-containers");
    expect(lines(plan)).toContain("tag v10-core core:local");
  });

  test.each(["done", "replacing"] as const)(
    "to another format needs --restore, after an upgrade that is %s",
    (stage) => {
      const upgrade = upgraded("v9", "v11", { stage });
      for (const request of [{}, { isForced: true }, { files: "22ad7f66" }])
        expect(() => back(upgrade, request)).toThrow(/nothing was changed.*format 9 and cannot read format 10/);
      expect(verbs(back(upgrade, RESTORE)).join()).toBe(
        "describe-backup,count-losses,confirm,back-up-current,record,delete-data,restore-image-names,generate,restore-backup",
      );
    },
  );

  test("with --to also returns the checkout", () => {
    const upgrade = upgraded("v9", "v11");
    expect(lines(back(upgrade, { ...RESTORE, files: "22ad7f66" })).join()).toMatch(
      /check-commit 22ad7f66.*confirm.*delete-data.*check-out 22ad7f66,generate/,
    );
    expect(lines(back(upgrade, { ...RESTORE, files: "/old files" }))).toContain("copy-files /old files");
  });

  test.each(["v5", "v6", "v8"])("to %s is refused, with the backup that its own checkout can restore", (from) => {
    const refusal = { message: expect.stringContaining("too old"), next: expect.stringContaining("restore backups/1") };
    expect(() => back(upgraded(from, "v11"), RESTORE)).toThrow(expect.objectContaining(refusal));
  });

  test("continues an interrupted restore, and backs the data up again only if daemons have run since", () => {
    const upgrade = upgraded("v9", "v11", { stage: "restoring" });
    expect(verbs(back(upgrade, { plainVolumes: [] }, DOWN)).join()).toContain("confirm,record,delete-data");
    expect(verbs(back(upgrade)).join()).toContain("confirm,back-up-current,record,delete-data");
  });

  test("deletes only the volumes that a restore fills", () => {
    expect(dataVolumes(projectWith())).toEqual(REQUEST.plainVolumes);
  });

  test("deletes every volume of the Compose files that can have a store's data", () => {
    const files = globSync(["docker-compose.yml", "deploy/*.yml"], { cwd: CHECKOUT.root });
    const read = (file: string) => parse(readFileSync(join(CHECKOUT.root, file), "utf8"), { logLevel: "error" });
    const volumes = Object.assign({}, ...files.map((file) => read(file).volumes));
    const deleted = dataVolumes({ ...projectWith(), volumes });
    const kept = Object.keys(volumes).filter((name) => !deleted.includes(`shop_${name}`));
    expect(kept.toSorted().join(" ")).toBe(
      "alertmanager backup-status grafana prometheus renewer-status team-files team-secrets",
    );
  });

  test("refuses what it could not complete", () => {
    const upgrade = upgraded("v10", "v11", { machines: ["10.0.0.1"] });
    expect(verbs(back(upgrade, RESTORE, { machines: ["10.0.0.1"] }))).toContain("delete-data");
    expect(() => back(upgrade, RESTORE, { machines: ["10.0.0.4"] })).toThrow("has been replaced");
    expect(() => back({ ...upgrade, backup: undefined }, RESTORE)).toThrow("took no backup");
    expect(() => back(upgrade, { ...RESTORE, plainVolumes: [] })).toThrow("own name or disk");
    expect(() => back(upgrade, {}, { labels: new Map() })).toThrow("has been deleted");
  });

  test("after an upgrade that replaced nothing undoes the one before only with --force", () => {
    const failed = { isAfterFailedUpgrade: true };
    expect(() => back(upgraded("v10", "v11"), failed)).toThrow("replaced no container");
    expect(back(upgraded("v10", "v11"), { ...failed, isForced: true }).release.core).toBe("v10-core");
    expect(back(upgraded("v10", "v11", { stage: "replacing" }), failed).release.core).toBe("v10-core");
  });
});

test("doctor reports a script until it has finished", () => {
  const findings = (files = {}) => rolloutFindings(checkoutWith(files).root);
  expect(findings({ "run/unfinished": "upgrade\n" })).toMatchObject([{ level: "error", check: "rollout" }]);
  expect([findings({ "run/unfinished": "\n" }), findings()]).toEqual([[], []]);
});
