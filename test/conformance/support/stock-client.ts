/**
 * A client written from the specification on unmodified nats.js. It must import nothing of Cotal's, so that it cannot
 * share a mistake with the SDK.
 */
import { randomUUID } from "node:crypto";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { connect, credsAuthenticator, jwtAuthenticator, nkeys, tokenAuthenticator } from "@nats-io/transport-node";

const TIMEOUT = { timeout: 20_000 };
const S = "main";

/** Connection options and identity for the text of a credentials file (§10). */
export function staticLogin(text) {
  const [jwt, seed] = text.split("\n").filter((line) => /^(?:ey|SU)/.test(line));
  const claims = JSON.parse(Buffer.from(jwt.split(".")[1], "base64url").toString());
  const connId = nkeys.fromSeed(Buffer.from(seed)).getPublicKey();
  const uid = claims.nats.tags.find((tag) => tag.startsWith("uid:")).slice(4);
  const options = { authenticator: credsAuthenticator(Buffer.from(text)), inboxPrefix: `_INBOX_${connId}` };
  return { id: claims.name, uid, options };
}

/** The same for an answer of the token exchange, with a plain nonce. */
export function bearerLogin({ bearer, sentinel, owner, actor, lifecycleUid }, nonce = randomUUID()) {
  const authenticator = [jwtAuthenticator(sentinel), tokenAuthenticator(bearer)];
  const options = { authenticator, name: nonce, inboxPrefix: `_INBOX_${nonce}` };
  return { id: `${owner}.${actor}`, uid: lifecycleUid, options };
}

export function openLogin(actor) {
  const uid = randomUUID().replaceAll("-", "");
  return { id: `local.${actor}`, uid, isOpen: true, options: { inboxPrefix: `_INBOX_${uid}` } };
}

export async function stockClient(servers, { id, uid, options, isOpen = false, checkAPI = true }) {
  const nc = await connect({ servers, ignoreClusterUpdates: true, ...options });
  const js = jetstream(nc, { ...TIMEOUT });
  const jsm = await jetstreamManager(nc, { ...TIMEOUT, checkAPI });
  const name = id.split(".")[1];
  const consumerName = (kind) => `${kind}_${id.replace(".", "-")}-${uid}`;
  const bucket = (kind, more = {}) => new Kvm(js).open(`cotal_${kind}_${S}`, more);

  const publish = async (subject, route, text) => {
    const parts = [{ kind: "text", text }];
    const message = { id: randomUUID(), ts: Date.now(), space: S, from: { id, name }, ...route, parts };
    return js.publish(`cotal.${S}.${subject}`, JSON.stringify(message), { msgID: message.id });
  };
  /** In an open space, a client creates its own durables. */
  const durable = async (stream, durable_name, filter_subject) => {
    if (isOpen) {
      const create = () => jsm.consumers.add(stream, { durable_name, filter_subject, ack_policy: "explicit" });
      await jsm.consumers.info(stream, durable_name).catch(create);
    }
    return js.consumers.get(stream, durable_name);
  };
  /** Reads retained posts up to a sequence (§7). */
  const history = async (channel, upTo = Infinity) => {
    const config = { name: consumerName("chathist"), filter_subject: `cotal.${S}.chat.*.*.${channel}` };
    const info = await jsm.consumers.add(`CHAT_${S}`, { ...config, ack_policy: "none", inactive_threshold: 30e9 });
    const consumer = await js.consumers.get(`CHAT_${S}`, info.name);
    const found = [];
    while (found.length < info.num_pending) {
      const max_messages = Math.min(100, info.num_pending - found.length);
      for await (const message of await consumer.fetch({ max_messages })) found.push(message);
    }
    await consumer.delete();
    return found.filter(({ seq }) => seq <= upTo).map((message) => ({ ...deliveryOf(message), historical: true }));
  };
  const caller = `${id}.${uid}`;
  const envelope = (op, args, more) =>
    JSON.stringify({ v: 1, id: randomUUID(), op, args, from: { id, name }, deadlineMs: 20_000, ...more });
  /** Returns the reply to a call, with its subject. `block` is the target's mode and tokens (§13.2). */
  const invoke = async (op, args, { instance, block, ...more } = {}) => {
    const [at, tail] = [op.endpoint.replaceAll(".", "_"), `${caller}.${randomUUID()}`];
    const replies = nc.subscribe(`cotal.${S}.ep.reply.${at}.*.*.${tail}`, { max: 1, ...TIMEOUT });
    const route = instance === undefined ? `one.${at}` : `inst.${at}.${instance}`;
    nc.publish(
      `cotal.${S}.ep.${route}.${op.command}.${block === undefined ? "" : `${block}.`}${tail}`,
      envelope(op, args, { class: "ephemeral", replyExpected: true, ...more }),
    );
    const [reply] = await Array.fromAsync(replies);
    return { ...reply.json(), subject: reply.subject };
  };
  const describe = async (endpoint) => (await invoke({ endpoint, command: "describe" })).data;
  const resolve = async (endpoint, command) => {
    const { commands, reservedCommands = [] } = await describe(endpoint);
    const { inputDigest, outputDigest } = [...commands, ...reservedCommands].find((one) => one.name === command);
    return { endpoint, command, inputDigest, outputDigest };
  };
  return {
    caller,
    invoke,
    describe,
    resolve,
    call: async (endpoint, command, args, more) => invoke(await resolve(endpoint, command), args, more),
    submit: async (endpoint, command, args, ids) => {
      const body = envelope(await resolve(endpoint, command), args, { class: "journal", replyExpected: false, ...ids });
      return js.publish(`cotal.${S}.epj.${endpoint.replaceAll(".", "_")}.${command}.${caller}`, body);
    },
    nc,
    js,
    jsm,
    id,
    uid,
    consumerName,
    bucket,
    history,
    post: (channel, text) => publish(`chat.${id}.${channel}`, { channel }, text),
    dm: (to, text) => publish(`inst.${to}.${id}`, { to }, text),
    ask: (role, text) => publish(`svc.${role}.${id}`, { toService: role }, text),
    inbox: () => durable(`DM_${S}`, consumerName("dm"), `cotal.${S}.inst.${id}.>`),
    copies: () => js.consumers.get(`DLV_${S}`, consumerName("dlv")),
    queue: (role) => durable(`TASK_${S}`, `svc_${role}`, `cotal.${S}.svc.${role}.>`),
    heartbeat: async () => {
      const card = { id, name, kind: "agent", protocolVersion: "0.4" };
      await (
        await bucket("presence")
      ).put(id, JSON.stringify({ card, status: "idle", lifecycleUid: uid, ts: Date.now() }));
    },
    /** Returns the channel's posts, replayed and then live. The array grows. */
    join: async (channel) => {
      const watermark = (await jsm.streams.info(`CHAT_${S}`)).state.last_seq;
      const live = [];
      const subscription = nc.subscribe(`cotal.${S}.chat.*.*.${channel}`);
      await nc.flush();
      live.push(...(await history(channel, watermark)));
      void (async () => {
        for await (const message of subscription) {
          const delivery = deliveryOf(message);
          if (!live.some((seen) => seen.id === delivery.id)) live.push({ ...delivery, historical: false });
        }
      })();
      return live;
    },
    /** Claims a role request before it is shown (§8.1). */
    take: async (role, message) => {
      if (isOpen) return { ok: true };
      const subject = `cotal.${S}.take.${role}.${id}`;
      const epoch = (await jsm.streams.info(`TASK_${S}`)).created;
      const body = { from: { id, name }, seq: message.seq, id: message.json().id, count: message.info.deliveryCount };
      const reply = `${subject}.reply.${randomUUID()}`;
      return (await nc.request(subject, JSON.stringify({ ...body, epoch }), { noMux: true, reply, ...TIMEOUT })).json();
    },
  };
}

/** Takes the kind and sender from the subject, and throws if the envelope names another sender (§4, §5). */
export function deliveryOf(message) {
  const isCopy = message.subject.split(".")[2] === "dlv";
  const [, , kind, ...rest] = (isCopy ? message.headers.get("Cotal-Source-Subject") : message.subject).split(".");
  const sender = (kind === "chat" ? rest.slice(0, 2) : rest.slice(-2)).join(".");
  const { id, from, parts } = message.json();
  if (from.id !== sender) throw new Error(`${from.id} is not the sender ${sender}`);
  return { id, kind: { chat: "channel", inst: "dm", svc: "anycast" }[kind], from: sender, text: parts[0].text };
}

/** Reads and acknowledges that many messages from a library iterator. */
export async function consumed(messages, count) {
  const found = [];
  for await (const message of await messages) {
    message.ack();
    if (found.push(deliveryOf(message)) === count) break;
  }
  return found;
}
