/** Copies the streams of one space's store account, and can write no row of its identities. */
import { type Expected, type Who, pub, sub } from "./kit.ts";

export function streamMover({ space, connId }: Who): Expected[] {
  const verbs = [
    "STREAM.INFO",
    "STREAM.SNAPSHOT",
    "STREAM.RESTORE",
    "STREAM.UPDATE",
    "STREAM.DELETE",
    "STREAM.MSG.GET",
    "CONSUMER.LIST",
  ];
  return [
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${connId}.>`),
        ...pub("$JS.API.STREAM.NAMES", "$JS.SNAPSHOT.>", ...verbs.map((verb) => `$JS.API.${verb}.*`)),
        ...pub(`$KV.cotal_channels_${space}.=space`),
        ...pub(...["anycast", "leases"].map((bucket) => `$KV.cotal_${bucket}_${space}.>`)),
      ],
      deny: [],
      mustNot: [
        ...sub(">", `cotal.${space}.>`, "$KV.>", "$JS.>", "$SYS.>", "_INBOX.>"),
        ...pub(`$KV.cotal_acl_${space}.>`, `$KV.cotal_records_${space}.>`, `$JS.API.STREAM.MSG.DELETE.CHAT_${space}`),
        ...pub(`cotal.${space}.>`, `$KV.cotal_auth_${space}.>`, `$JS.API.STREAM.PURGE.CHAT_${space}`),
      ],
    },
  ];
}
