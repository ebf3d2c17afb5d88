/** Sees the pulls and deliveries of one space, and the inbox that it was minted for. It can publish only acknowledgements. */
import { type Expected, type Who, pub, sub } from "./kit.ts";

export function deliveryWatcher({ space, elsewhere, connId }: Who): Expected[] {
  const streams = ["DM", "DLV", "TASK", "EPF"].map((stream) => `${stream}_${space}`);
  const acks = streams.map((stream) => `$JS.ACK.${stream}.>`);
  const pulls = streams.map((stream) => `$JS.API.CONSUMER.MSG.NEXT.${stream}.*`);
  const mustNot = [
    ...sub(">", `cotal.${space}.>`, "$KV.>", "$JS.>", "$SYS.>", "_INBOX.>", "_INBOX_other.>"),
    ...pub(`cotal.${space}.>`, `$KV.cotal_records_${space}.>`, `$JS.ACK.DM_${elsewhere}.>`, "_R_.>", ...pulls),
  ];
  return [
    {
      account: "front",
      must: [
        ...sub(`_INBOX_${connId}.>`, "_INBOX_watched.>", ...pulls, ...acks),
        ...pub("$SYS.REQ.SERVER.PING.STATSZ"),
      ],
      deny: pulls.map((subject) => `${subject}.>`),
      mustNot,
    },
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${connId}.>`, "_R_.>"),
        ...pub(...acks, ...streams.map((stream) => `$JS.API.CONSUMER.LIST.${stream}`)),
      ],
      deny: [],
      mustNot,
    },
  ];
}
