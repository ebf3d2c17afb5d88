/** The `transfer-writer` view on unmodified nats.js, and the probes of its reads. */
import { headers } from "@nats-io/transport-node";
import { expect, onTestFinished } from "vitest";
import { retry } from "../../../shared/core/async/retry.ts";
import { ensureStreams } from "../../../shared/core/broker/streams/ensure.ts";
import { transferStream } from "../../../shared/core/broker/streams/resources.ts";
import { createProber } from "../../support/broker/probe.ts";
import { postAs } from "./manager-view.ts";
import { bearerLogin, stockClient } from "./stock-client.ts";

const instanceId = "u".repeat(26);
const BUCKET = `cotal_xfer_main_${instanceId}`;
const POLL = { timeout: 30_000 };

/** `admin` and `peer` are SDK credentials. Only the first has the capability `admin`. */
export async function expectUploadReadable(server, store, admin, peer) {
  await ensureStreams(store, [transferStream("main", instanceId, { replicas: 1 })]);
  const connect = async (user, asked) => {
    const answer = await postAs(user, "/exchange", { actor: user.actor, ...asked });
    // The broker allows two seconds for a login, which a busy machine can miss.
    const client = await retry({ attempts: 3, retryIf: () => true }, () =>
      stockClient(server, { ...bearerLogin(answer), checkAPI: false }),
    );
    onTestFinished(() => client.nc.close());
    return client;
  };
  const writerOf = (hex) => connect(admin, { view: "transfer-writer", transferWriter: { instanceId, hex } });
  const last = ({ jsm }, last_by_subj) => jsm.direct.getMessage(`OBJ_${BUCKET}`, { last_by_subj });
  const hex = "ab".repeat(32);
  const [chunks, record] = [`$O.${BUCKET}.C.${hex}`, `$O.${BUCKET}.M.${btoa(`sha256:${hex}`)}`];
  const append = ({ js }, text, offset, lastSubjectSequence) => {
    const position = headers();
    position.set("Cotal-Offset", String(offset));
    return js.publish(chunks, text, { headers: position, expect: { lastSubjectSequence } });
  };

  const first = await writerOf(hex);
  await expect.poll(() => last(first, chunks), POLL).toBeNull();
  await append(first, "two", 6, (await append(first, "one", 3, 0)).seq);
  const second = await writerOf(hex);
  const chunk = await last(second, chunks);
  expect([chunk.string(), chunk.header.get("Cotal-Offset")]).toEqual(["two", "6"]);
  await append(second, "three", 11, chunk.seq);
  expect(await last(second, record)).toBeNull();
  await second.js.publish(record, "{}");
  expect((await last(second, record)).json()).toEqual({});

  const probes = [chunks, record].map((one) => ({ op: "pub", subject: `$JS.API.DIRECT.GET.OBJ_${BUCKET}.${one}` }));
  expect(await createProber((await writerOf("cd".repeat(32))).nc).refused(probes)).toEqual(probes);
  const [agent, privileged] = [await connect(peer), await connect(admin)];
  const statusOf = async ({ nc }, subject) => (await nc.request(subject, "", POLL)).headers.code;
  for (const { subject } of probes) expect(await statusOf(agent, subject)).toBe(403);
  expect(await statusOf(privileged, `$JS.API.DIRECT.GET.OBJ_${BUCKET}.$O.${BUCKET}.C.*`)).toBe(403);
}
