/** Setup for the `live` benchmark: agent credentials, a baseline stream and seed data for each round. */
import { encodeUser } from "@nats-io/jwt";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { join } from "node:path";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { formatCreds } from "../../../shared/identity/keys/creds.ts";
import { ProvisionerFile, readOrCreateKey, trustPaths } from "../../../shared/identity/keys/folder.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import type { Setup, SideName } from "./jobs.ts";
import { type Peer, startPeer } from "./peers.ts";
import type { Minted } from "../../support/spaces/clients.ts";

const SPACE = "main";
const TEXT_BYTES = 128;
const CHANNEL = { ours: "bench.ours", bare: "bench.bare" } as const;
const QUIET = "bench.quiet";
const PAST = "bench.past";
const PLAIN_STREAM = "BENCH";
const PLAIN_SUBJECT = "bench.plain";
const ID_LENGTH = 26;
/** CHAT retains 1,000 messages per sender and channel, so longer histories need more senders. */
const PER_SENDER = 1000;

export type Pair = { readonly sender: Peer; readonly receiver: Peer };

export type LiveSetup = {
  readonly sides: Readonly<Record<SideName, Pair>>;
  readonly past: string;
  /** Stores messages of several senders in the channel `past`. */
  readonly fillPast: (count: number) => Promise<void>;
  /** Puts direct messages into the inbox of that side's receiver. */
  readonly fillInbox: (side: SideName, count: number) => Promise<void>;
  /** Writes fresh presence records. */
  readonly fillRoster: (members: number) => Promise<void>;
  readonly close: () => Promise<void>;
};

export async function openLiveSetup(): Promise<LiveSetup> {
  const space = await startSpace();
  const peers: Peer[] = [];
  try {
    const store = await space.store();
    await makePlainStream(store);
    const storeText = await storeCreds(space);
    const start = async (side: SideName, actor: string): Promise<{ peer: Peer; minted: Minted }> => {
      const minted = await space.mint({ actor: `${actor}_${side}`, subscribe: ["bench.>"], publish: ["bench.>"] });
      const setup: Setup = {
        url: space.url,
        space: SPACE,
        creds: minted.text,
        storeCreds: storeText,
        channel: CHANNEL[side],
        quietChannel: QUIET,
        textBytes: TEXT_BYTES,
        wireBytes: message(minted.view.principal, { channel: CHANNEL.ours }, 0).length,
        plainSubject: PLAIN_SUBJECT,
      };
      const peer = await startPeer(side, setup);
      peers.push(peer);
      return { peer, minted };
    };
    const pair = async (side: SideName) => ({
      sender: await start(side, "sender"),
      receiver: await start(side, "receiver"),
    });
    const both = { ours: await pair("ours"), bare: await pair("bare") };
    const only = ({ sender, receiver }: (typeof both)["ours"]): Pair => ({
      sender: sender.peer,
      receiver: receiver.peer,
    });
    return {
      sides: { ours: only(both.ours), bare: only(both.bare) },
      past: PAST,
      ...fillers(store, (side) => both[side].receiver.minted.view.principal),
      close: async () => {
        await Promise.all(peers.map((peer) => peer.stop()));
        await space.stop();
      },
    };
  } catch (thrown) {
    await Promise.all(peers.map((peer) => peer.stop()));
    await space.stop();
    throw thrown;
  }
}

function fillers(
  store: NatsConnection,
  receiver: (side: SideName) => Principal,
): Pick<LiveSetup, "fillPast" | "fillInbox" | "fillRoster"> {
  const subjects = spaceSubjects(SPACE);
  const names = spaceNames(SPACE);
  const js = jetstream(store);
  // Readers require a well-formed owner (§3), so use a minted one.
  const { owner } = receiver("ours");
  let number = 0;
  /** The stream stores messages in order, so only the last ack is awaited. */
  const put = async (count: number, make: (at: number) => readonly [subject: string, body: string]) => {
    for (let at = 0; at < count - 1; at += 1) {
      store.publish(...make(at));
      if (at % 1000 === 999) await store.flush();
    }
    await js.publish(...make(count - 1));
  };
  return {
    fillPast: (count) =>
      put(count, (at) => {
        const sender = { owner, actor: `past_${Math.floor(at / PER_SENDER)}` };
        return [subjects.chat(sender, PAST), message(sender, { channel: PAST }, (number += 1))];
      }),
    fillInbox: (side, count) =>
      put(count, () => {
        const [sender, to] = [{ owner, actor: "friend" }, receiver(side)];
        return [subjects.inst(to, sender), message(sender, { to: dotForm(to) }, (number += 1))];
      }),
    fillRoster: (members) =>
      put(members, (at) => {
        const id = dotForm({ owner, actor: `member_${at}` });
        return [kvKey(names.bucket.presence, id), presenceOf(id)];
      }),
  };
}

/** Builds a message as the SDK would (§5). */
function message(sender: Principal, route: object, number: number): string {
  return JSON.stringify({
    id: String(number).padStart(ID_LENGTH, "0"),
    ts: Date.now(),
    space: SPACE,
    from: { id: dotForm(sender), name: sender.actor },
    ...route,
    parts: [{ kind: "text", text: ".".repeat(TEXT_BYTES) }],
  });
}

/** A record as the SDK writes it (§6). */
function presenceOf(id: string): string {
  return JSON.stringify({
    card: { id, name: id, kind: "agent", role: "reviewer", protocolVersion: "0.4" },
    status: "working",
    statusSince: Date.now(),
    attention: "open",
    lifecycleUid: "a".repeat(ID_LENGTH),
    runtime: { id: "b".repeat(ID_LENGTH), startedAt: Date.now(), source: "endpoint-process" },
    ts: Date.now(),
  });
}

/** A same-account stream with CHAT's limits and different subjects. */
async function makePlainStream(store: NatsConnection): Promise<void> {
  const { streams } = await jetstreamManager(store);
  const { config } = await streams.info(spaceNames(SPACE).chat);
  const { max_msgs_per_subject, duplicate_window, storage, allow_direct } = config;
  await streams.add({
    name: PLAIN_STREAM,
    subjects: [PLAIN_SUBJECT],
    max_msgs_per_subject,
    duplicate_window,
    storage,
    allow_direct,
  });
}

/** An unrestricted store account user, for benchmarks only. */
export async function storeCreds(space: TestSpace): Promise<string> {
  const paths = trustPaths(space.state);
  const signer = readOrCreateKey(join(paths.provisioner(SPACE), ProvisionerFile.StoreSigner), "account");
  const account = readOrCreateKey(join(paths.spaceTrust(SPACE), "store.nk"), "account");
  const user = newKey("user");
  const jwt = await encodeUser("bench", user.publicKey, signer.pair, { issuer_account: account.publicKey });
  return formatCreds(jwt, user);
}
