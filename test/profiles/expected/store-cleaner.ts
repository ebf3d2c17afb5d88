/** Reads and removes stored messages, but has no access to the ledger, and cannot write a message for a client. */
import { type Expected, type Who, allStreams, dot, pub, sub } from "./kit.ts";

export function storeCleaner(who: Who): Expected[] {
  const { space: s, elsewhere } = who;
  const buckets = ["records", "workflow", "admission"];
  const deleted = ["CHAT", "CONV", "DM", "DLV", "TASK", "EPJ", "KV_cotal_anycast", "OBJ_cotal_files"];
  const read = [...deleted, "EPF", "WFJ", ...buckets.map((name) => `KV_cotal_${name}`)].map((name) => `${name}_${s}`);
  const filled = [`cotal.${s}.svc`, `cotal.${s}.conv`, `cotal.${s}.epj`, `cotal.${s}.wfj`, `$O.cotal_files_${s}.C`];
  return [
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${who.connId}.>`),
        ...read.flatMap((stream) => pub(`$JS.API.STREAM.INFO.${stream}`, `$JS.API.STREAM.MSG.GET.${stream}`)),
        ...deleted.flatMap((stream) => pub(`$JS.API.STREAM.MSG.DELETE.${stream}_${s}`)),
        ...pub(
          `$JS.API.STREAM.PURGE.WFJ_${s}`,
          `cotal.${s}.epf.>`,
          ...buckets.map((name) => `$KV.cotal_${name}_${s}.>`),
        ),
        ...filled.flatMap((prefix) => pub(`${prefix}._anchor`, `${prefix}._filler`)),
      ],
      deny: [],
      mustNot: [
        ...sub(">", `cotal.${s}.>`, "$KV.>", "$JS.>", "$SYS.>", "_INBOX.>"),
        ...allStreams(s).flatMap((stream) => pub(`$JS.API.STREAM.DELETE.${stream}`, `$JS.API.STREAM.UPDATE.${stream}`)),
        ...pub(`$JS.API.STREAM.MSG.GET.KV_cotal_auth_${s}`, `$KV.cotal_auth_${s}.gate.x`),
        ...pub(`cotal.${s}.svc.desk.${dot(who)}`, `cotal.${s}.wfj.run`, `$KV.cotal_records_${elsewhere}.x`),
      ],
    },
  ];
}
