/** Answers clients' JetStream API requests. It manages temporary consumers, and cannot touch a durable or a stream. */
import { type Expected, type Who, allStreams, dash, dot, pub, sub } from "./kit.ts";

export function jetstreamResponder(who: Who): Expected[] {
  const { space: s, stranger } = who;
  const api = (verbs: readonly string[], streams: readonly string[], tail = "") =>
    pub(...verbs.flatMap((verb) => streams.map((stream) => `$JS.API.${verb}.${stream}${tail}`)));
  const buckets = [`KV_cotal_presence_${s}`, `KV_cotal_channels_${s}`];
  const records = `KV_cotal_records_${s}`;
  const durables = [`DM_${s}`, `DLV_${s}`, `TASK_${s}`];
  const writes = pub(`cotal.${s}.chat.${dot(stranger)}.general`, `$KV.cotal_presence_${s}.${dot(stranger)}`);
  return [
    {
      account: "front",
      must: [...sub(`_INBOX_${who.connId}.>`), { op: "sub", subject: `cotal.${s}.jsapi.>`, queue: "jetstream-api" }],
      deny: [],
      mustNot: [
        ...writes,
        ...pub(`_INBOX_${stranger.connId}.x`),
        ...sub(">", `cotal.${s}.chat.>`, `cotal.${s}.inst.>`, `_INBOX_${stranger.connId}.>`),
        ...api(["CONSUMER.MSG.NEXT", "CONSUMER.CREATE"], durables, `.dm_${dash(stranger)}`),
      ],
    },
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${who.connId}.>`, `cotal.${s}.jsapi.>`),
        ...pub("$JS.API.INFO"),
        ...api(["STREAM.INFO"], [`CHAT_${s}`, `TASK_${s}`, ...buckets]),
        ...api(["STREAM.MSG.GET"], [`KV_cotal_acl_${s}`, `EPC_${s}`, ...buckets]),
        ...api(["DIRECT.GET", "CONSUMER.NAMES"], buckets),
        ...api(["CONSUMER.INFO"], durables, ".*"),
        ...api(["CONSUMER.CREATE", "CONSUMER.INFO", "CONSUMER.DELETE"], [`CHAT_${s}`, records, ...buckets], ".*"),
        ...api(["STREAM.INFO", "STREAM.MSG.GET"], [`EPF_${s}`, `EPE_${s}`, records]),
        ...api(["CONSUMER.NAMES", "CONSUMER.LIST"], [records]),
        ...api(["CONSUMER.LIST"], [`KV_cotal_channels_${s}`]),
        ...api(["CONSUMER.MSG.NEXT"], [`CHAT_${s}`], ".*"),
        ...pub("$JS.API.DIRECT.GET.*.$O.*.C.*", "$JS.API.DIRECT.GET.*.$O.*.M.*"),
      ],
      deny: [],
      mustNot: [
        ...writes,
        ...api(["STREAM.UPDATE", "STREAM.DELETE", "STREAM.PURGE", "STREAM.MSG.DELETE"], allStreams(s)),
        ...api(["CONSUMER.CREATE", "CONSUMER.DELETE", "CONSUMER.MSG.NEXT"], durables, `.dm_${dash(stranger)}`),
        ...api(["STREAM.MSG.GET", "DIRECT.GET"], [...durables, `KV_cotal_auth_${s}`]),
        ...api(["DIRECT.GET"], [`KV_cotal_auth_${s}`], `.$KV.cotal_auth_${s}.gate.x`),
      ],
    },
  ];
}
