/** The migrations of a space: kills part-way, daemons that wait for them, and newer data. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { SPACE_MIGRATIONS } from "../../services/provisioner/migrations/list.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { historyLimits, setHistoryLimits } from "../../shared/core/broker/streams/limits.ts";
import { dmDurable, spaceNames } from "../../shared/core/contract/names.ts";
import { RequestRow, requestKey } from "../../shared/requests/rows.ts";
import { api } from "../support/broker/raw-jetstream.ts";
import { randomFor } from "../support/random/seeded.ts";
import { setSpaceVersion } from "../support/spaces/data-version.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const PRELOAD = pathToFileURL(join(import.meta.dirname, "../support/faults/durable-steps.ts")).href;
const POLL = { timeout: 60_000 };
const THREE = ["a", "b", "c"];
const names = spaceNames("main");
let space: TestSpace;
let store;
let records;

beforeAll(async () => {
  space = await startSpace();
  store = await space.store();
  records = bucketOf({ store, space: "main" }, "records");
});
afterAll(() => space.stop());

const version = async () => (await records.get("migrations.space")).value.version;
const stored = (keys: string[]) => Promise.all(keys.map(async (key) => (await records.get(key)).value));

/**
 * For each migration: the subjects of its writes, and a function that stores three things in the old form, or the only one. That
 * returns a function which says for each of them whether it has the new form.
 */
const CASES = [
  {
    writes: String.raw`^\$JS\.API\.STREAM\.UPDATE\.`,
    prepare: async () => {
      // The broker cannot turn message TTLs off, so these empty buckets are created again.
      const buckets = [names.bucket.admission, names.bucket.workflow].map((name) => `KV_${name}`);
      const configOf = async (stream: string) => (await api(store, `STREAM.INFO.${stream}`))["config"];
      for (const stream of buckets) {
        const config = await configOf(stream);
        await api(store, `STREAM.DELETE.${stream}`);
        await api(store, `STREAM.CREATE.${stream}`, { ...config, allow_msg_ttl: false });
      }
      await api(store, `STREAM.UPDATE.${names.dlv}`, { ...(await configOf(names.dlv)), allow_direct: false });
      await api(store, `STREAM.UPDATE.${names.wfj}`, { ...(await configOf(names.wfj)), allow_atomic: false });
      return async () => [
        (await configOf(names.wfj)).allow_atomic,
        (await configOf(names.dlv)).allow_direct,
        ...(await Promise.all(buckets.map(async (stream) => (await configOf(stream)).allow_msg_ttl))),
      ];
    },
  },
  {
    writes: String.raw`^\$JS\.API\.CONSUMER\.CREATE\.DM_`,
    prepare: async () => {
      const views = await Promise.all(THREE.map(async (actor) => (await space.mint({ actor })).view));
      const durables = views.map(({ principal, uid }) => `${names.dm}.${dmDurable(principal, uid)}`);
      const configOf = async (durable: string) => (await api(store, `CONSUMER.INFO.${durable}`))["config"];
      for (const durable of durables) {
        const config = { ...(await configOf(durable)), max_batch: 1 };
        await api(store, `CONSUMER.CREATE.${durable}`, { stream_name: names.dm, action: "update", config });
      }
      return () => Promise.all(durables.map(async (durable) => (await configOf(durable)).max_batch === undefined));
    },
  },
  {
    writes: String.raw`\.servicepolicy\.`,
    prepare: async () => {
      const grants = [{ endpoint: "com.example.notes", owner: "local", command: "write" }];
      const keys = THREE.map((letter) => `servicepolicy.${letter.repeat(26)}`);
      for (const key of keys)
        await records.tryCreate(key, { grantee: { owner: "local", actor: "a", uid: key.slice(-26) }, grants });
      return async () => (await stored(keys)).map((row) => row.grants[0].passOn === false);
    },
  },
  {
    writes: String.raw`^\$KV\.cotal_records_main\.request\.`,
    prepare: async () => {
      const sender = await space.sessions.minted({ actor: "sender" });
      const sent = await Promise.all(THREE.map((thread) => sender.request({ role: "nobody" }, "hello", { thread })));
      const keys = sent.map(({ id }) => requestKey(sender.me.principal, id));
      const conversations = (await stored(keys)).map((row) => RequestRow.parse(row).conversation);
      expect(conversations).not.toContain(undefined);
      for (const key of keys) await records.update(key, (row) => ({ ...row, conversation: undefined }));
      return async () => (await stored(keys)).map((row, index) => row.conversation === conversations[index]);
    },
  },
  {
    writes: String.raw`^\$JS\.API\.STREAM\.UPDATE\.DLV_`,
    prepare: async () => {
      await setHistoryLimits(store, names.dlv, { maxAgeSeconds: 86_400, maxPerSubject: 1000 });
      return async () => {
        const { maxAgeSeconds, maxPerSubject } = await historyLimits(store, names.dlv);
        return [maxAgeSeconds === 86_400 && maxPerSubject === null];
      };
    },
  },
];

test("a new space starts at the current version, and every migration has a case here", async () => {
  expect([await version(), CASES.length]).toEqual([SPACE_MIGRATIONS.length, SPACE_MIGRATIONS.length]);
});

test.each(SPACE_MIGRATIONS.map(({ title }, index) => ({ title, index })))(
  "after a kill part-way, the next start completes the migration: $title",
  async ({ title, index }) => {
    const random = randomFor(title);
    const { writes, prepare } = CASES[index];
    const isConverted = await prepare();
    const converted = async () => (await isConverted()).filter(Boolean).length;
    await space.provisioner.kill();
    await setSpaceVersion(store, 0);
    expect(await converted()).toBe(0);

    const total = (await isConverted()).length;
    const [when, step] = [random.pick(["before", "after"]), Math.min(total, random.int(2, 3))];
    const env = { NODE_OPTIONS: `--import ${PRELOAD}`, COTAL_TEST_DURABLE: writes, COTAL_TEST_DIE: `${when}:${step}` };
    await expect(space.spawn("provisioner", env).ready).rejects.toThrow("SIGKILL");
    await expect.poll(converted, POLL).toBe(when === "before" ? step - 1 : step);
    expect(await version()).toBe(index);

    await space.provisioner.restart();
    expect([await version(), await converted()]).toEqual([SPACE_MIGRATIONS.length, total]);
  },
);

test("a limit on copies that the operator has chosen stays", async () => {
  const chosen = { maxAgeSeconds: null, maxPerSubject: 500 };
  await setHistoryLimits(store, names.dlv, chosen);
  await space.provisioner.kill();
  await setSpaceVersion(store, 0);
  await space.provisioner.restart();
  expect(await historyLimits(store, names.dlv)).toEqual(chosen);
});

test("a daemon waits until the space has been migrated", async () => {
  await setSpaceVersion(store, SPACE_MIGRATIONS.length - 1);
  const delivery = space.spawn("delivery");
  await expect.poll(delivery.log, POLL).toContain("has not been migrated yet");
  await space.anotherProvisioner();
  await delivery.ready;
  expect(await version()).toBe(SPACE_MIGRATIONS.length);
});

test("daemons refuse a space with a newer version, leave that number alone, and serve once it is theirs", async () => {
  const newer = SPACE_MIGRATIONS.length + 1;
  await setSpaceVersion(store, newer);
  const daemons = [space.spawn("provisioner"), space.spawn("delivery")];
  for (const { log } of daemons) await expect.poll(log, POLL).toContain(`the space main has data version ${newer}`);
  expect(await version()).toBe(newer);
  await setSpaceVersion(store, newer - 1);
  await Promise.all(daemons.map(({ ready }) => ready));
});
