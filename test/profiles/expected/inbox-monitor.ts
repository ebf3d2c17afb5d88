/** Administers the consumers of inboxes and saves their positions. It cannot pull, acknowledge, send or change a grant. */
import { type Expected, type Who, allStreams, dot, pub, sub } from "./kit.ts";

export function inboxMonitor(who: Who): Expected[] {
  const { space: s, elsewhere } = who;
  const inboxes = [`DM_${s}`, `DLV_${s}`];
  const buckets = ["records", "acl", "auth", "leases"].map((name) => `KV_cotal_${name}_${s}`);
  const others = allStreams(s).filter((stream) => !inboxes.includes(stream));
  return [
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${who.connId}.>`),
        ...[...buckets, ...inboxes].flatMap((stream) => pub(`$JS.API.STREAM.MSG.GET.${stream}`)),
        ...pub(`$JS.API.DIRECT.GET.KV_cotal_records_${s}`),
        ...pub(`$KV.cotal_records_${s}.inbox.*`, `$KV.cotal_records_${s}.inboxpos.*.*.*.*`),
        ...inboxes.flatMap((stream) => [
          ...sub(`$JS.ACK.${stream}.>`, `$JS.EVENT.ADVISORY.CONSUMER.DELETED.${stream}.*`),
          ...pub(`$JS.API.STREAM.INFO.${stream}`, `$JS.API.CONSUMER.NAMES.${stream}`),
          ...pub(`$JS.API.CONSUMER.CREATE.${stream}.*.>`),
          ...["INFO", "DELETE", "PEER.EVACUATE"].flatMap((verb) => pub(`$JS.API.CONSUMER.${verb}.${stream}.*`)),
        ]),
      ],
      deny: inboxes.map((stream) => `$JS.EVENT.ADVISORY.CONSUMER.DELETED.${stream}.*.>`),
      mustNot: [
        ...sub(">", `cotal.${s}.>`, "$KV.>", "$JS.>", `$JS.ACK.TASK_${s}.>`),
        ...others.flatMap((one) => pub(`$JS.API.CONSUMER.DELETE.${one}.x`, `$JS.API.CONSUMER.CREATE.${one}.x.y`)),
        ...inboxes.flatMap((one) =>
          pub(`$JS.API.CONSUMER.MSG.NEXT.${one}.x`, `$JS.ACK.${one}.x.1`, `$JS.API.STREAM.PURGE.${one}`),
        ),
        ...pub(`$JS.API.STREAM.MSG.GET.CHAT_${s}`, `$JS.API.CONSUMER.DELETE.DM_${elsewhere}.x`),
        ...pub(`$KV.cotal_auth_${s}.gate.x`, `$KV.cotal_acl_${s}.x`, `$KV.cotal_records_${s}.limits.inboxes`),
        ...pub(`cotal.${s}.chat.${dot(who)}.general`),
      ],
    },
  ];
}
