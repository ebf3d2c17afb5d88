/** Updates the configuration of some streams, and writes the two kinds of rows that migrations convert. */
import { type Expected, type Who, allStreams, pub, sub } from "./kit.ts";

export function storeUpgrader(who: Who): Expected[] {
  const { space: s, elsewhere } = who;
  const ledger = `KV_cotal_auth_${s}`;
  const upgraded = [
    ledger,
    `DLV_${s}`,
    `EPF_${s}`,
    `WFJ_${s}`,
    ...["records", "admission", "workflow"].map((name) => `KV_cotal_${name}_${s}`),
  ];
  const others = allStreams(s).filter((stream) => !upgraded.includes(stream));
  return [
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${who.connId}.>`),
        ...pub(`$KV.cotal_records_${s}.servicepolicy.*`, `$KV.cotal_records_${s}.request.*.*.*`),
        ...upgraded.flatMap((stream) => pub(`$JS.API.STREAM.INFO.${stream}`, `$JS.API.STREAM.UPDATE.${stream}`)),
      ],
      deny: [],
      mustNot: [
        ...sub(">", `cotal.${s}.>`, "$KV.>", "$JS.>", "$SYS.>", "_INBOX.>"),
        ...pub(
          ...["CREATE", "DELETE", "PURGE", "MSG.GET", "MSG.DELETE"].map((verb) => `$JS.API.STREAM.${verb}.${ledger}`),
          `$JS.API.DIRECT.GET.${ledger}`,
          `$JS.API.CONSUMER.CREATE.${ledger}.x`,
          `$KV.cotal_auth_${s}.plane`,
          `$KV.cotal_auth_${s}.gate.x`,
        ),
        ...pub(...others.map((stream) => `$JS.API.STREAM.UPDATE.${stream}`)),
        ...pub(`$JS.API.STREAM.UPDATE.KV_cotal_auth_${elsewhere}`, "$JS.API.STREAM.UPDATE.*"),
      ],
    },
  ];
}
